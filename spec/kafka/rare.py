#!/usr/bin/env python3
"""Runs the scripts in cases/ through Kafka and Sediment. Each must need exactly the rules that its
"# rule:" lines name. After one with "# dump:" lines, Kafka's dump tool must print the same about
both sides' first time index, including those lines."""
import argparse, pathlib, subprocess, sys, tempfile

from differ import HERE, REFEREE, TOPIC, Lua, Referee
from rules import difference


def dump(store):
    classpath = subprocess.check_output([REFEREE, "classpath"], text=True).strip()
    index = store / f"{TOPIC}-0" / f"{0:020}.timeindex"
    tool = ["java", "-cp", classpath, "org.apache.kafka.tools.DumpLogSegments", "--files", index]
    printed = subprocess.check_output(tool, stderr=subprocess.STDOUT, text=True)
    return printed.replace(str(store), "")


def compare_dumps(script, expected, lua, home):
    subprocess.run([REFEREE, "run", home / "kafka" / f"{TOPIC}-0"], input="\n".join(script) + "\n",
                   text=True, check=True, stdout=subprocess.DEVNULL)
    lua.process(lua.lua[0], home / "ours", script)
    kafka, ours = dump(home / "kafka"), dump(home / "ours")
    if kafka != ours or not all(line in kafka for line in expected):
        return f"the dump tool prints\n{kafka}for Kafka's file, and\n{ours}for ours"


def problem_of(path, referee, lua, scratch):
    lines = path.read_text().splitlines()
    script = [line for line in lines if not line.startswith("#")]
    rules, dumped = ([line[len(tag):] for line in lines if line.startswith(tag)]
                     for tag in ("# rule: ", "# dump: "))
    found, used = difference(script, referee.ask(script), lua.ask(script))
    if found:
        return found[1]
    if used != rules:
        return f"needs the rules {used}, not {rules}"
    if dumped:
        (scratch / path.stem).mkdir()
        return compare_dumps(script, dumped, lua, scratch / path.stem)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--lua", default="lua5.4")
    options, paths, failed = parser.parse_args(), sorted((HERE / "cases").glob("*.script")), 0
    with tempfile.TemporaryDirectory() as name:
        scratch = pathlib.Path(name)
        referee, lua = Referee(scratch), Lua(options.lua, scratch)
        try:
            for path in paths:
                problem = problem_of(path, referee, lua, scratch)
                if problem:
                    failed += 1
                    print(f"=== {path.name}: {problem}")
        finally:
            referee.close()
    print(f"{len(paths) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
