import pytest

from eco2._engine.progress import hide_routine_warnings

ROW = " ~  kubernetes:apps/v1:Deployment web updating (10s) [diff: ~spec]"
UNREADY = "[Pod shop/web-1]: containers with unready status: [web nginx]"


@pytest.mark.parametrize("form", ["warning: {}", "\x1b[38;5;3mwarning: \x1b[0m\x1b[0m{}\x1b[0m"])
@pytest.mark.parametrize(
    ("message", "is_hidden"),
    [
        ('[Pod shop/web-1]: Container "web" completed with exit code 0', True),
        (f'{UNREADY}Container "web" completed with exit code 0', True),
        (UNREADY, True),
        ("[Pod shop/web-1]: containers with incomplete status: [copy][PodInitializing] ", True),
        ("[MinimumReplicasUnavailable] Deployment does not have minimum availability.", True),
        (f'{UNREADY}Container "web" completed with exit code 1', False),
        (f"{UNREADY}[ImagePullBackOff] Back-off pulling image", False),
    ],
)
def test_only_routine_warnings_are_hidden(form: str, message: str, is_hidden: bool) -> None:
    output = f"{ROW}; {form.format(message)}\nnext\n"
    assert hide_routine_warnings(output) == (f"{ROW}\nnext\n" if is_hidden else output)
