"""Applies a library function to each item of the JSON list in a file, and prints the results as JSON."""

import io
import json
import sys
from collections.abc import Callable
from pathlib import Path

import dotenv  # type: ignore[import-not-found]
import yaml  # type: ignore[import-untyped]


def dump_yaml(text: str) -> list[str]:
    """Writes `text` as the value of K in every scalar style, folded at a narrow width."""
    styles = [None, "'", '"', "|", ">"]
    return [yaml.safe_dump({"K": text}, default_style=style, width=20) for style in styles]


FUNCTIONS: dict[str, Callable[[str], object]] = {
    "read-env": lambda text: dotenv.dotenv_values(stream=io.StringIO(text)),
    "read-yaml": yaml.safe_load,
    "write-yaml": dump_yaml,
}

function, path = sys.argv[1:]
items = json.loads(Path(path).read_text(encoding="utf-8"))
json.dump([FUNCTIONS[function](item) for item in items], sys.stdout)
