"""Adds the files outside docs/ that the manual links to, as pages under source/."""
import posixpath
import re
from pathlib import Path

from mkdocs.structure.files import File

ROOT = Path(__file__).resolve().parents[2]
LINK = re.compile(r"(?<=\]\()[\w./-]+(?=[#)])")
FENCE_TITLE = re.compile(r"^(```\w+) .*", re.MULTILINE)  # MkDocs would take the block for text.
NOT_SEARCHED = "---\nsearch:\n  exclude: true\n---\n"
# The overviews of the code have the subjects of the guides, and would outrank them in a search.
CODE_OVERVIEW = re.compile(r"(csrc|lua)/(.*/)?README\.md")


def uri_of(path):
    if path.startswith("docs/"):
        return path.removeprefix("docs/")
    return "source/" + path.removesuffix(".md") + ".md"


def relink(path, targets):
    """Returns a page with the site's links, and appends the files that it links to."""

    def replace(link):
        target = posixpath.normpath(posixpath.join(posixpath.dirname(path), link[0]))
        if not (ROOT / target).is_file():
            return link[0]  # It is code, or a broken link that MkDocs reports.
        targets.append(target)
        return posixpath.relpath(uri_of(target), posixpath.dirname(uri_of(path)) or ".")

    text = FENCE_TITLE.sub(r"\1", (ROOT / path).read_text("utf-8"))
    return LINK.sub(replace, text)


def listing(path):
    text = (ROOT / path).read_text("utf-8")
    return f"{NOT_SEARCHED}# {path}\n\n````{Path(path).suffix[1:]}\n{text}````\n"


def on_files(files, config):
    targets = []
    for page in files.documentation_pages():
        page.content_string = relink("docs/" + page.src_uri, targets)
    while targets:
        path = targets.pop()
        if uri_of(path) in files.src_uris:
            continue
        text = relink(path, targets) if path.endswith(".md") else listing(path)
        if CODE_OVERVIEW.fullmatch(path):
            text = NOT_SEARCHED + text
        files.append(File.generated(config, uri_of(path), content=text))
