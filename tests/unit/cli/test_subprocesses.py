import os
import sys

import pytest

from eco2._base.subprocesses import ProgramError, call_program


def test_subprocess_keeps_session_and_gets_stdin() -> None:
    assert (
        call_program(sys.executable, "-c", "import os; print(os.getsid(0), input())", stdin="a")
        == f"{os.getsid(0)} a\n"
    )


def test_subprocess_is_killed_on_timeout() -> None:
    with pytest.raises(ProgramError, match="sleep has not answered within"):
        call_program("sleep", "3600", seconds=0.01)


def test_silent_failure_names_the_exit_code_but_no_argument() -> None:
    with pytest.raises(ProgramError, match=r"^sh says: exit code 3$"):
        call_program("sh", "-c", "exit 3")
