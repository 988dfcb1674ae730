"""Renames a Redis and a database, with aliases."""

import os

import pulumi
from eco2 import PostgreSQL, Redis

suffix = os.environ["SUFFIX"]
password = pulumi.Output.secret("not-a-real-password")


def formerly(name: str) -> pulumi.ResourceOptions:
    return pulumi.ResourceOptions(aliases=[pulumi.Alias(name=name)] if suffix else [])


cache = Redis(f"cache{suffix}", password=password, clients=["shop"], opts=formerly("cache"))
orders = PostgreSQL(
    f"orders{suffix}", namespace="databases", password=password, install_operator=False, opts=formerly("orders")
)
pulumi.export("renamed_stores", [cache.host, orders.host])
