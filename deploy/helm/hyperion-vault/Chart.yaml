apiVersion: v2
name: hyperion-vault
description: A self-contained, replicated secrets vault
type: application
version: 0.10.0
appVersion: "0.10.0"
# Required for StatefulSet `ordinals`.
kubeVersion: ">=1.31.0-0"
keywords: [secrets, vault, rotation]
