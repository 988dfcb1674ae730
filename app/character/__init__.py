"""The Character service decides, once per scan, which character the scan has earned."""
