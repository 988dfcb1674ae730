"""`eco2 dead-letters`: lists and retries the dead letters of Eco², a ``CeleryApp`` or a ``Vhost``."""
