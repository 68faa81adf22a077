"""Consul Connect, with this vault as its certificate authority."""
