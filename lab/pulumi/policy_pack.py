"""Runs a policy pack as ``python -m pulumi.policy`` does, and ends with the language host, however that ends."""

import runpy

from lab.pulumi.plugin import end_with_engine

if __name__ == "__main__":
    end_with_engine()
    runpy.run_module("pulumi.policy", run_name="__main__", alter_sys=True)
