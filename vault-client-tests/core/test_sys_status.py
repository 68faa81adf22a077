"""What probes, load balancers and clients ask before they have a token: bare JSON, no envelope."""

from caller import Caller
from pattern import ANY_TEXT, ANYTHING, COUNT, FLAG, TEXT, Map, like
from target import by_target

SEMANTIC = like(r"^\d+\.\d+\.\d+([-+][0-9A-Za-z.-]+)*$")

HEALTH = Map(
    {
        "initialized": True,
        "sealed": False,
        "standby": False,
        "replication_performance_mode": "disabled",
        "replication_dr_mode": "disabled",
        "server_time_utc": COUNT,
        "version": SEMANTIC,
        "cluster_name": TEXT,
        "cluster_id": TEXT,
        **by_target(
            openbao={}, vault={"performance_standby": False}, because="HashiCorp's clients know it, OpenBao dropped it"
        ),
    },
    may={"enterprise": False, "echo_duration_ms": COUNT, "clock_skew_ms": COUNT},
)


def test_health_needs_no_token_and_minds_no_wrong_one(root: Caller, nobody: Caller) -> None:
    nobody.get("sys/health").expect(200, HEALTH)
    root.with_token("wrong").get("sys/health").expect(200, HEALTH)


def test_health_can_be_asked_by_head(nobody: Caller) -> None:
    answer = nobody.call("HEAD", "sys/health")
    answer.expect_status(200)
    assert not answer.body


def test_a_probe_chooses_the_status_of_each_state(nobody: Caller) -> None:
    nobody.get("sys/health?activecode=299").expect(299, HEALTH)
    nobody.call("HEAD", "sys/health?activecode=299").expect_status(299)
    for other in ("standbyok=true", "standbycode=299&sealedcode=298&uninitcode=297"):
        nobody.get(f"sys/health?{other}").expect(200, HEALTH)
    nobody.get("sys/health?activecode=fine").expect_status(400)


def test_seal_status_tells_an_open_vault_and_its_version(nobody: Caller) -> None:
    expected = Map(
        {
            "type": TEXT,
            "initialized": True,
            "sealed": False,
            "t": COUNT,
            "n": COUNT,
            "progress": 0,
            "nonce": ANY_TEXT,
            "version": SEMANTIC,
            "migration": False,
            "cluster_name": TEXT,
            "cluster_id": TEXT,
            "recovery_seal": FLAG,
            "storage_type": TEXT,
        },
        may={"build_date": ANY_TEXT, "commit_date": ANY_TEXT},
    )
    status = nobody.get("sys/seal-status").expect(200, expected)
    health = nobody.get("sys/health").expect(200, HEALTH)
    for shared in ("version", "cluster_name", "cluster_id"):
        assert status[shared] == health[shared]


def test_leader_and_init_need_no_token(nobody: Caller) -> None:
    of_a_cluster = {"is_self": FLAG, "leader_address": ANY_TEXT, "leader_cluster_address": ANY_TEXT}
    more = by_target(openbao={}, vault=of_a_cluster, because="a development server is no member of a cluster")
    leader = Map(
        {"ha_enabled": FLAG, **more}, may={**of_a_cluster, "active_time": ANYTHING, "performance_standby": False}
    )
    nobody.get("sys/leader").expect(200, leader)
    nobody.get("sys/init").expect(200, {"initialized": True})
