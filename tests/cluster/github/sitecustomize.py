"""Stands in for GitHub's downloads. With this folder on PYTHONPATH, urllib reads them from ``$RELEASE_FILES``."""

import os
import urllib.request
from typing import Any


class ReleaseFiles(urllib.request.BaseHandler):
    def default_open(self, request: urllib.request.Request) -> Any:
        if request.host != "github.com":
            return None
        response = urllib.request.urlopen(f"file://{os.environ['RELEASE_FILES']}{request.selector}")
        response.code = 200
        response.msg = "OK"
        return response


urllib.request.install_opener(urllib.request.build_opener(ReleaseFiles))
