"""Lists the answers that are less safe or more alarming than in another commit. Fails unless all are accepted."""

import sys
from argparse import ArgumentParser

from eco2._base.console import say
from tests.common.clients import ROOT
from tests.common.releases import LAST_RELEASE, Release
from tests.regressions.comparison import SUBJECTS, compare, list_problems, read_accepted

parser = ArgumentParser(prog="python -m tests.regressions", description=__doc__)
parser.add_argument("--only", choices=SUBJECTS, help="compare only this subject")
parser.add_argument("--old", type=Release, default=LAST_RELEASE, metavar="COMMIT", help="default: the last release")
parser.add_argument("--new", type=Release, metavar="COMMIT", help="default: the working tree")
parser.add_argument("--long", action="store_true", help="try far more combinations than the sample")
parser.add_argument("--examples", type=int, default=3, metavar="N", help="the inputs to show for each cause")
options = parser.parse_args()

has_problems = False
for subject in [options.only] if options.only else SUBJECTS:
    count, causes = compare(subject, options.old.root, options.new.root if options.new else ROOT, is_long=options.long)
    accepted = read_accepted(subject) if str(options.old) == str(LAST_RELEASE) else []
    problems = list_problems(causes, accepted, is_long=options.long, examples=options.examples)
    say("\n".join([f"{subject}: {count} inputs, {sum(map(len, causes.values()))} differences", *problems]))
    has_problems |= bool(problems)
sys.exit(has_problems)
