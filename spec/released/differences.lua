-- The programs of the last release that behave differently now. README.md describes a row.
return {}
