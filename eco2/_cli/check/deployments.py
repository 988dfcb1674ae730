"""Decides which of the operators' objects are applied together.

Objects belong together if they refer to the same broker. Two files or folders are alternatives if both declare the same
RabbitmqCluster, if they build on the same base, or if more than half of one's objects are also in the other.

Otherwise, an object that two files declare is a duplicate. That is a mistake if the files are in one folder or both
named on the command line. In different subfolders it is an advisory, because those may be environments.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from itertools import chain
from pathlib import Path

from eco2._cli.check.alternatives import Keys, combine, connect
from eco2._cli.check.manifests import BROKER, Manifest
from eco2._cli.check.results import Results
from eco2._routing.objects import format_names


def join_deployments(results: Results, deployments: Mapping[str, list[Manifest]]) -> Iterator[list[Manifest]]:
    """Takes the objects of each file or kustomization, by its absolute path."""
    namespaces = defaultdict(set)
    for item in chain.from_iterable(deployments.values()):
        namespaces[item.broker].add(item.broker_namespace)

    def list_brokers(path: str) -> Iterator[tuple[str, str]]:
        for item in deployments[path]:
            for namespace in [item.broker_namespace] if item.broker_namespace else namespaces[item.broker]:
                yield namespace, item.broker

    for related in connect(list(deployments), list_brokers):
        files = {Path(path): _identify(deployments[path]) for path in related}
        groups = list(combine(files, _are_alternatives))
        if len(groups) > 1:
            uses = Counter(chain.from_iterable(groups))
            examples = (deployments[str(min(group, key=uses.__getitem__))][0] for group in groups)
            names = format_names([item.source or item.position.file for item in examples])
            results.notes.append(f"checked {len(groups)} separate environments, which include {names}.")
        yield from ([item for path in group for item in deployments[str(path)]] for group in groups)


def _identify(manifests: list[Manifest]) -> Keys:
    """Identifies each object in several ways. Overlays of one base have the same positions."""
    keys: Keys = set()
    for item in manifests:
        kind, name, subject = map(item.get_text, ("kind", "metadata.name", "spec.name"))
        identity = kind, item.get_text("metadata.namespace"), name
        keys |= {("unique", name if kind == BROKER else item.position), ("kubernetes", identity)}
        if not item.is_named:
            keys.add(("exact", identity, subject))
            if subject:
                keys.add(("rabbitmq", kind, item.broker, item.get_text("spec.vhost"), subject))
    return keys


def _are_alternatives(first: Keys, second: Keys, has_folder: bool) -> bool:
    """One shared name is more likely a conflict, unless it is all that one of two folders declares."""
    shared, *sizes = (Counter(key[0] for key in keys) for keys in (first & second, first, second))
    return "unique" in shared or any(
        2 * count > min(size[way] for size in sizes) and (count > 1 or (has_folder and way == "exact"))
        for way, count in shared.items()
    )
