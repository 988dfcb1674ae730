"""Creates a certificate authority and server certificates for tests, using OpenSSL or the LibreSSL of macOS."""

import secrets
import subprocess
from dataclasses import dataclass
from pathlib import Path

_KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-pkeyopt", "ec_param_enc:named_curve", "-nodes")
_DAYS = "2"
_AUTHORITY_CONFIG = """\
[req]
distinguished_name = name
x509_extensions = authority
[name]
[authority]
basicConstraints = critical,CA:true
keyUsage = critical,keyCertSign
subjectKeyIdentifier = hash
authorityKeyIdentifier = keyid
"""
_SERVER_EXTENSIONS = "extendedKeyUsage=serverAuth\nsubjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid"


@dataclass(frozen=True)
class Certificate:
    certificate: Path
    key: Path


@dataclass(frozen=True)
class Authority:
    """A certificate authority whose files are in ``directory``."""

    directory: Path

    @classmethod
    def create(cls, directory: Path) -> "Authority":
        directory.mkdir()
        authority = cls(directory)
        files = ("-keyout", str(authority._key), "-out", str(authority.certificate))
        config = directory / "ca.cnf"
        config.write_text(_AUTHORITY_CONFIG)
        _openssl("req", "-x509", *_KEY, "-days", _DAYS, "-subj", "/CN=eco2-test", "-config", str(config), *files)
        return authority

    @property
    def certificate(self) -> Path:
        return self.directory / "ca.crt"

    @property
    def _key(self) -> Path:
        return self.directory / "ca.key"

    def issue(self, *names: str) -> Certificate:
        """Issues a server certificate for these DNS names or IPv4 addresses."""
        file = self.directory / names[0]
        issued = Certificate(file.with_name(f"{file.name}.crt"), file.with_name(f"{file.name}.key"))
        request = file.with_name(f"{file.name}.csr")
        extensions = file.with_name(f"{file.name}.ext")
        alternatives = ",".join(f"{'IP' if name.replace('.', '').isdigit() else 'DNS'}:{name}" for name in names)
        extensions.write_text(f"{_SERVER_EXTENSIONS}\nsubjectAltName={alternatives}\n")
        _openssl("req", "-new", *_KEY, "-subj", "/CN=server", "-keyout", str(issued.key), "-out", str(request))
        signer = ("-CA", str(self.certificate), "-CAkey", str(self._key), "-extfile", str(extensions))
        options = ("-sha256", "-set_serial", str(secrets.randbits(63)), "-days", _DAYS)
        _openssl("x509", "-req", "-in", str(request), *signer, *options, "-out", str(issued.certificate))
        return issued


def _openssl(*arguments: str) -> None:
    subprocess.run(["openssl", *arguments], check=True, capture_output=True)
