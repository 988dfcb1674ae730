import pytest

from app.builtin_model import cores


@pytest.mark.parametrize(
    ("files", "allowed"),
    [
        ({}, 8),
        ({"cpu.max": "max 100000"}, 8),
        ({"cpu.max": "250000 100000"}, 2),
        ({"cpu.max": "50000 100000"}, 1),
        ({"cpu.max": "1600000 100000"}, 8),
        ({"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000"}, 8),
        ({"cpu/cpu.cfs_quota_us": "300000", "cpu/cpu.cfs_period_us": "100000"}, 3),
    ],
)
def test_cpu_limit_bounds_the_cores(tmp_path, monkeypatch, files, allowed):
    monkeypatch.setattr(cores, "_CGROUP", tmp_path)
    monkeypatch.setattr(cores.os, "sched_getaffinity", lambda _: range(8), raising=False)
    (tmp_path / "cpu").mkdir()
    for name, content in files.items():
        (tmp_path / name).write_text(f"{content}\n")
    assert cores.count_allowed_cores() == allowed


@pytest.mark.parametrize(("runnable", "idle"), [(1, 4), (3, 2), (9, 0), (None, 0)])
def test_other_runnable_threads_occupy_cores(tmp_path, monkeypatch, runnable, idle):
    monkeypatch.setattr(cores, "_LOAD", tmp_path / "loadavg")
    monkeypatch.setattr(cores.os, "cpu_count", lambda: 4)
    if runnable:
        (tmp_path / "loadavg").write_text(f"0.50 0.40 0.30 {runnable}/649 15401\n")
    assert cores.count_idle_cores() == idle
