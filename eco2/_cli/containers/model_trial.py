"""Has scan-worker try its language model, because only the worker's network and settings show what scans will meet."""

from eco2._base.console import say
from eco2._base.processes import CommandError
from eco2._cli.containers.compose import Compose


def try_language_model(compose: Compose) -> None:
    """Warns if the model at MODEL_BASE_URL cannot be used. The application keeps running, so that it can be fixed."""
    if not compose.compose_variables.get("MODEL_BASE_URL"):
        return
    say("trying the language model ...")
    try:
        say(compose.read("exec", "-T", "scan-worker", "python", "-m", "app.model_client.trial").strip())
    except CommandError as error:
        say(f"warning: {error.output.strip() or f'the trial call could not be made: {error}'}")
        say(f"The application has started. After you change a setting, run `{compose.checkout.command('run')}` again.")
