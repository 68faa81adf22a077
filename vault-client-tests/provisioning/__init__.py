"""Ansible and Salt configure this vault as they configure HashiCorp Vault."""
