"""Differential test: sends the same random requests to OpenBao and to this vault, and compares the responses."""
