from importlib.resources import files
from pathlib import Path

import pytest

protoc = pytest.importorskip("grpc_tools.protoc", reason="grpcio-tools has no wheel for Python 3.14 or later")

ROOT = Path(__file__).parents[4]
PROTO = "app/character/character.proto"
GENERATED = ("character_pb2.py", "character_pb2.pyi", "character_pb2_grpc.py")


@pytest.fixture(scope="module")
def regenerated(tmp_path_factory: pytest.TempPathFactory) -> Path:
    out = tmp_path_factory.mktemp("generated")
    outputs = [f"--{kind}_out={out}" for kind in ("python", "pyi", "grpc_python")]
    assert protoc.main(["protoc", f"-I{ROOT}", f"-I{files('grpc_tools') / '_proto'}", *outputs, str(ROOT / PROTO)]) == 0
    return out / Path(PROTO).parent


@pytest.mark.parametrize("name", GENERATED)
def test_generated_modules_match_proto(regenerated: Path, name: str) -> None:
    kept = ROOT / Path(PROTO).parent / name
    assert kept.read_text() == (regenerated / name).read_text(), "the generated module is outdated; run `make proto`"
