"""scan-api accepts photos, reports the progress of scans, and publishes accepted scans to the broker."""
