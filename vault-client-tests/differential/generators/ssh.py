"""The SSH engine. Certificates are compared by what `ssh-keygen` reads in them."""

from collections.abc import Iterator

from ..step import Object, Step
from .draw import UNKNOWN, Area, Draw, Generator

ROLES = ("ops", "Ops", "web")
ISSUERS = ("spare", "next")
USERS = ("deploy", "Deploy", "root", "dep*")
HOSTS = ("shop.test", "a.shop.test", "*.shop.test", "a.b.shop.test", "myshop.test", "a.Shop.test")
EXTENSIONS = ("permit-pty", "permit-user-rc")
PUBLIC_KEYS = (
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAII4WMOP7X2Oyzmoxg1jwA65dj5zAFx8fbZkr2IphTLzQ laptop\n",
    "ecdsa-sha2-nistp256 AAAAE2VjZHNhLXNoYTItbmlzdHAyNTYAAAAIbmlzdHAyNTYAAABBBLM2KQXuOBdX7jQGZ6u33YXBL0YNzkQ5PkJjESL"
    "DppHNBSMkRPMe5W8YfxmMH4mtJdoSfF5Fo6CiNzzQPVTxPnA=",
)


def _role(draw: Draw) -> Object:
    usual = draw.fields(
        0.9,
        allow_user_certificates=True,
        allow_host_certificates=True,
        allowed_users=draw.one("*", "deploy, root", "deploy,dep*,*"),
        allowed_domains=draw.one("*", "shop.test", "b.shop.test, shop.test"),
        allow_subdomains=draw.chance(0.8),
        allow_bare_domains=draw.flag(),
    )
    lengths: tuple[Object, ...] = ({"ed25519": 0}, {"ec": [256, 384]}, {"ecdsa": "384", "ssh-ed25519": 0})
    rare = draw.fields(
        0.3,
        default_user=draw.one(*USERS),
        max_ttl=draw.duration(),
        allowed_extensions=draw.one("*", *EXTENSIONS),
        default_extensions=dict.fromkeys(draw.some(EXTENSIONS, 0, 2), ""),
        allowed_critical_options=draw.one("force-command", "source-address", "*"),
        default_critical_options={"force-command": "uptime"},
        allow_user_key_ids=draw.flag(),
        allowed_user_key_lengths=draw.one(*lengths),
        not_before_duration=draw.one(0, 90),
    )
    if "default_critical_options" in rare:
        # Without this list, only OpenBao lets a request override the default.
        rare = {"allowed_critical_options": "force-command"} | rare
    # The default lifetime differs deliberately, and the default key ID contains the hash of a generated key.
    return {"key_type": "ca", "ttl": draw.one("1h", "2h", "1000h"), "key_id_format": "{{role_name}}"} | usual | rare


def _terms(draw: Draw) -> Object:
    kind, names = ("user", draw.some(USERS, 1, 2)) if draw.flag() else ("host", draw.some(HOSTS, 1, 2))
    return draw.fields(0.9, cert_type=kind, valid_principals=", ".join(names)) | draw.fields(
        0.12,
        ttl=draw.one("1h", "5h", "1000h"),
        key_id="chosen",
        extensions=dict.fromkeys(draw.some(EXTENSIONS, 0, 2), ""),
        critical_options={"force-command": "date"},
    )


def _key(draw: Draw) -> Object:
    return {"key_type": draw.one("ed25519", "ec")}


def _sign(draw: Draw) -> Object:
    return _terms(draw) | {"public_key": draw.one(*PUBLIC_KEYS) if draw.chance(0.95) else "ssh-rsa AAAA"}


def _setup(draw: Draw) -> Iterator[Step]:
    yield Step("POST", "sys/mounts/ssh", {"type": "ssh"})
    yield Step("POST", "ssh/config/ca", _key(draw))
    yield from (Step("POST", f"ssh/roles/{name}", _role(draw)) for name in ROLES)


AREA = Area(
    [
        Generator("LIST ssh/roles"),
        Generator("GET ssh/roles/{}", (*ROLES, UNKNOWN), weight=2),
        Generator("POST ssh/roles/{}", ROLES, _role, weight=4),
        Generator("DELETE ssh/roles/{}", ROLES, weight=0.5),
        Generator("POST ssh/sign/{}", ROLES, _sign, weight=14),
        Generator("POST ssh/issue/{}", ROLES, lambda draw: _terms(draw) | _key(draw), weight=4),
        Generator("GET ssh/config/ca"),
        Generator("POST ssh/config/ca", body=_key, weight=0.1),
        Generator("DELETE ssh/config/ca", weight=0.2),
        Generator("GET ssh/config/issuers"),
        Generator("POST ssh/config/issuers", body=lambda draw: {"default": draw.one(*ISSUERS)}),
        Generator("LIST ssh/issuers"),
        Generator("POST ssh/issuers/import", body=lambda draw: _key(draw) | {"set_default": draw.flag()}),
        Generator("POST ssh/issuers/import/{}", ISSUERS, _key),
        Generator("GET ssh/issuer/{}", (*ISSUERS, "default")),
        Generator("POST ssh/issuer/{}", (*ISSUERS, "default"), lambda draw: {"issuer_name": draw.one(*ISSUERS)}),
        Generator("DELETE ssh/issuer/{}", ISSUERS, weight=0.5),
    ],
    _setup,
    "ssh",
)
