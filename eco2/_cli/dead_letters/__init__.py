"""`eco2 dead-letters`: lists, retries and discards the dead letters of Eco², a ``CeleryApp`` or a ``Vhost``."""
