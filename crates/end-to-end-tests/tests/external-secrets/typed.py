"""Writes the operator's objects of a YAML file as TypeScript, each with the type that the operator's own package has for it."""

import json
import sys

import yaml

with open(sys.argv[1], encoding="utf-8") as file:
    for number, item in enumerate(yaml.safe_load_all(file)):
        version, kind = item["apiVersion"], item["kind"]
        if version.startswith("external-secrets.io/"):
            path = f"@kubernetes-models/external-secrets/{version}/{kind}"
            print(f'import type {{ I{kind} as Type{number} }} from "{path}";')
            print(f"export const object{number}: Type{number} = {json.dumps(item)};")
