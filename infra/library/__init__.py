"""Components for any message-driven service. They are configured by arguments, not by Pulumi settings."""
