"""Tests the hook in a real Python without a broker. tests/containers/test_celery_settings.py sends tasks through it."""

import subprocess
import sys
from pathlib import Path

import pytest

from infra.library.celery import hook, processes, vhost

SETTINGS = {"ECO2_CELERY_SETTINGS": vhost.build_celery_settings(["mail"], ""), "CELERY_BROKER_URL": "amqp://ours"}
QUEUES = "import celery; print(*celery.Celery().amqp.queues)"


@pytest.fixture
def launcher(tmp_path: Path) -> Path:
    folder = tmp_path / "launcher"
    folder.mkdir()
    for name, text in processes.launcher_files().items():
        (folder / name).write_text(text, encoding="utf-8")
    return folder


def python(program: str, *path: Path, **env: str) -> str:
    env["PYTHONPATH"] = ":".join(map(str, path))
    return subprocess.check_output([sys.executable, "-c", program], env=env, text=True, stderr=subprocess.STDOUT)


def test_image_sitecustomize_still_runs_once(launcher: Path, tmp_path: Path) -> None:
    (tmp_path / "sitecustomize.py").write_text("print('own'); mark = 7")
    twice = tmp_path / "twice"
    twice.symlink_to(launcher)
    output = python(f"import sitecustomize; print(sitecustomize.mark); {QUEUES}", launcher, twice, tmp_path, **SETTINGS)
    assert output.split() == ["own", "7", "mail"]


def test_usercustomize_installs_the_hook_behind_another_sitecustomize(launcher: Path, tmp_path: Path) -> None:
    (tmp_path / "sitecustomize.py").write_text("print('own')")
    # Python imports usercustomize automatically, except in a virtual environment such as this one.
    assert python(f"import usercustomize; {QUEUES}", tmp_path, launcher, **SETTINGS).split() == ["own", "mail"]


def test_hook_imports_nothing_that_gevent_must_patch_first(launcher: Path) -> None:
    program = "import sys; print(*sys.modules)"
    added = set(python(program, launcher, **SETTINGS).split()) - set(python(program).split())
    assert "eco2_hook" in added
    assert not added & {"celery", "select", "socket", "ssl", "threading"}


def test_hook_does_nothing_without_the_apps_secret(launcher: Path) -> None:
    assert python(QUEUES, launcher) == "celery\n"


@pytest.mark.parametrize("first_import", ["celery", "celery.canvas", "celery.app.task"])
def test_task_does_not_send_the_time_limits_of_the_settings(launcher: Path, first_import: str) -> None:
    program = f"""
import {first_import}
app = celery.Celery(task_default_queue="mail", task_time_limit=10, task_soft_time_limit=5)
app.amqp.send_task_message = lambda _, name, message, **options: print(message.headers["timelimit"])
def work(): pass
app.task(name="plain")(work).delay()
app.task(name="own", soft_time_limit=120)(work).delay()
"""
    sent = python(program, launcher, **SETTINGS | {"CELERY_BROKER_URL": "memory://"})
    assert sent.splitlines() == ["[None, None]", "[None, 120]"]


def test_hook_mounts_cover_both_python_prefixes() -> None:
    [entry] = [Path(entry).name for entry in sys.path if entry.endswith(".zip")]
    mounts = {mount.mount_path for mount in hook.launcher_mount("launcher").mounts}
    assert {f"/usr/lib/{entry}", f"/usr/local/lib/{entry}"} <= mounts


@pytest.mark.parametrize(("version", "warns"), [("celery.VERSION", False), ("(5, 99, 0)", True)])
def test_startup_warns_about_untested_celery(launcher: Path, version: str, warns: bool) -> None:
    program = (
        f"import celery, celery.beat, eco2_checks; celery.VERSION = {version}; app = celery.Celery(); "
        "eco2_checks.install_config_checks(app, True); "
        "celery.signals.beat_init.send(celery.beat.Service(app, scheduler_cls=celery.beat.Scheduler))"
    )
    assert ("is tested only up to" in python(program, launcher, **SETTINGS)) == warns


LEAVES_ORPHANS = """
import os, signal, subprocess, sys, time
orphans = [int(subprocess.check_output("true & echo $!; exec true", shell=True)) for _ in range(10)]
while any(os.path.exists(f"/proc/{pid}") for pid in orphans):
    time.sleep(0.05)
sys.exit(7)
"""
SIGNALS_INIT = """
import os, signal, sys, time
signal.signal(signal.{0}, lambda *_: sys.exit(7))
os.kill(1, signal.{0})
# Python handles a signal that arrives just before a sleep only after it.
while True:
    time.sleep(0.1)
"""


@pytest.mark.privileged
@pytest.mark.parametrize(
    ("app", "code"),
    [
        pytest.param(LEAVES_ORPHANS, 7, id="reaps orphans"),
        pytest.param(SIGNALS_INIT.format("SIGTERM"), 7, id="forwards a warm shutdown"),
        pytest.param(SIGNALS_INIT.format("SIGQUIT"), 7, id="forwards a cold shutdown"),
        pytest.param("import signal; signal.raise_signal(signal.SIGKILL)", 137, id="reports a kill"),
    ],
)
def test_launcher_is_an_init_process(launcher: Path, tmp_path: Path, app: str, code: int) -> None:
    (tmp_path / "shop.py").write_text(app)
    command = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", sys.executable, launcher, "worker"]
    variables = {**SETTINGS, "CELERY_APP": "shop"}
    assert subprocess.run(command, cwd=tmp_path, env=variables, timeout=120, check=False).returncode == code
