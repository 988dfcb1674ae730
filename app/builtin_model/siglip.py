"""SigLIP 2's two encoders, which turn a picture or a text into a vector of length 1.

Its makers publish weights and no ONNX file. So the graphs are written here, and refer to the weights in their file.
"""

import json
import math
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import numpy as np
import onnxruntime
from numpy.typing import NDArray
from onnx import NodeProto, TensorProto, helper, numpy_helper
from PIL import Image

Vectors = NDArray[np.float32]

_SIDE = 224
_PATCH = 16
_WIDTH = 768
_HEADS = 12
_LAYERS = 12
_EPSILON = 1e-6
_TOKENS = 64
_END_TOKEN = 1
_FLOAT_BYTES = 4

_QUANTISED_LAYERS = range(4, _LAYERS)
"""Integers here save a quarter of the CPU time. In the first layers, or in any ``fc2``, they spoil the vectors."""
_INTEGER_MAX = 63
"""With all 8 bits, sums overflow on x86 processors without VNNI."""


class ImageEncoder:
    """May be called by several threads, each of which then uses one core."""

    def __init__(self, weights: Path, *, quantised: bool = True) -> None:
        graph = _Graph(weights, "vision_model")
        patches = graph.linear("input", "embeddings.patch_embedding.")
        states = graph.norm(graph.encoder(patches, _QUANTISED_LAYERS if quantised else ()), "post_layernorm.")
        # One learned query attends to all patches. Its three projections are stored as one matrix.
        inputs = (graph.weight("head.probe"), states, states)
        projected = (graph.linear(one, "head.attention.in_proj_", third) for third, one in enumerate(inputs))
        pooled = graph.linear(graph.attention(*projected), "head.attention.out_proj.")
        hidden = graph.norm(pooled, "head.layernorm.")
        output = graph.node("Add", pooled, graph.mlp(hidden, "head.mlp.", graph.linear))
        self._session = graph.session(TensorProto.FLOAT, [(_SIDE // _PATCH) ** 2, 3 * _PATCH**2], output)

    def __call__(self, picture: Image.Image) -> Vectors:
        square = picture.convert("RGB").resize((_SIDE, _SIDE), Image.Resampling.BILINEAR)
        pixels = np.asarray(square, dtype=np.float32) / 127.5 - 1
        patches = pixels.reshape(_SIDE // _PATCH, _PATCH, _SIDE // _PATCH, _PATCH, 3).transpose(0, 2, 4, 1, 3)
        [output] = self._session.run(None, {"input": patches.reshape(-1, 3 * _PATCH**2)})
        return normalised(output[0])


class TextEncoder:
    """Needs the whole checkpoint."""

    def __init__(self, checkpoint: Path) -> None:
        graph = _Graph(checkpoint, "text_model")
        tokens = graph.node("Gather", graph.weight("embeddings.token_embedding.weight"), "input")
        output = graph.linear(graph.norm(graph.encoder(tokens), "final_layer_norm."), "head.")
        self._session = graph.session(TensorProto.INT64, [_TOKENS], output)

    def __call__(self, tokens: Sequence[int]) -> Vectors:
        ended = [*tokens[: _TOKENS - 1], _END_TOKEN]
        [output] = self._session.run(None, {"input": np.pad(ended, (0, _TOKENS - len(ended)))})
        return normalised(output[-1])


def normalised(vector: Vectors) -> Vectors:
    return (vector / np.linalg.norm(vector)).astype(np.float32)


class _Graph:
    """An ONNX graph in the making. Its methods take and return the names of values."""

    def __init__(self, file: Path, encoder: str) -> None:
        self._file, self._encoder = file.resolve(), encoder
        with file.open("rb") as content:
            self._header = json.loads(content.read(int.from_bytes(content.read(8), "little")))
        del self._header["__metadata__"]
        # Counted from the end, since the file may lack the text encoder.
        self._origin = file.stat().st_size - max(tensor["data_offsets"][1] for tensor in self._header.values())
        self._nodes: list[NodeProto] = []
        self._weights: list[TensorProto] = []

    def node(self, operator: str, *inputs: str, **attributes: Any) -> str:
        output = f"value{len(self._nodes)}"
        self._nodes.append(helper.make_node(operator, inputs, [output], **attributes))
        return output

    def constant(self, value: Any) -> str:
        return self.node("Constant", value=numpy_helper.from_array(np.array(value)))

    def weight(self, name: str, third: int | None = None) -> str:
        """A tensor of the file as a vector or a matrix, or one third of its rows."""
        stored = self._header[f"{self._encoder}.{name}"]
        rows, *others = stored["shape"]
        shape = [rows if third is None else rows // 3, *([math.prod(others)] if others else [])]
        length = math.prod(shape) * _FLOAT_BYTES
        offset = self._origin + stored["data_offsets"][0] + (third or 0) * length
        tensor = TensorProto(
            name=f"weight{offset}", data_type=TensorProto.FLOAT, dims=shape, data_location=TensorProto.EXTERNAL
        )
        for key, value in {"location": self._file.name, "offset": offset, "length": length}.items():
            tensor.external_data.add(key=key, value=str(value))
        self._weights.append(tensor)
        return str(tensor.name)

    def linear(self, states: str, prefix: str, third: int | None = None) -> str:
        matrix, bias = self.weight(f"{prefix}weight", third), self.weight(f"{prefix}bias", third)
        return self.node("Gemm", states, matrix, bias, transB=1)

    def quantised_linear(self, states: str, prefix: str) -> str:
        stored = self._header[f"{self._encoder}.{prefix}weight"]
        offset = self._origin + stored["data_offsets"][0]
        matrix = np.memmap(self._file, np.float32, "r", offset, tuple(stored["shape"])).T
        scales = np.abs(matrix).max(axis=0) / _INTEGER_MAX
        integers = self.constant(np.rint(matrix / scales).astype(np.int8))
        inputs = (states, integers, self.constant(scales), "", self.weight(f"{prefix}bias"))
        return self.node("DynamicQuantizeMatMul", *inputs, domain="com.microsoft")

    def norm(self, states: str, prefix: str) -> str:
        scale, bias = self.weight(f"{prefix}weight"), self.weight(f"{prefix}bias")
        return self.node("LayerNormalization", states, scale, bias, epsilon=_EPSILON)

    def mlp(self, states: str, prefix: str, first: Callable[[str, str], str]) -> str:
        return self.linear(self.node("Gelu", first(states, f"{prefix}fc1."), approximate="tanh"), f"{prefix}fc2.")

    def attention(self, query: str, key: str, value: str) -> str:
        size = _WIDTH // _HEADS

        def by_head(states: str, *axes: int) -> str:
            return self.node("Transpose", self.node("Reshape", states, self.constant([-1, _HEADS, size])), perm=axes)

        scores = self.node("MatMul", by_head(query, 1, 0, 2), by_head(key, 1, 2, 0))
        shares = self.node("Softmax", self.node("Mul", scores, self.constant(np.float32(size**-0.5))))
        mixed = self.node("Transpose", self.node("MatMul", shares, by_head(value, 1, 0, 2)), perm=(1, 0, 2))
        return self.node("Reshape", mixed, self.constant([-1, _WIDTH]))

    def encoder(self, embedded: str, quantised_layers: Sequence[int] = ()) -> str:
        states = self.node("Add", embedded, self.weight("embeddings.position_embedding.weight"))
        for number in range(_LAYERS):
            layer = f"encoder.layers.{number}."
            linear = self.quantised_linear if number in quantised_layers else self.linear
            normed = self.norm(states, f"{layer}layer_norm1.")
            attended = self.attention(*(linear(normed, f"{layer}self_attn.{one}_proj.") for one in "qkv"))
            states = self.node("Add", states, linear(attended, f"{layer}self_attn.out_proj."))
            normed = self.norm(states, f"{layer}layer_norm2.")
            states = self.node("Add", states, self.mlp(normed, f"{layer}mlp.", linear))
        return states

    def session(self, input_type: int, input_shape: Sequence[int], output: str) -> Any:
        inputs = [helper.make_tensor_value_info("input", input_type, input_shape)]
        outputs = [helper.make_tensor_value_info(output, TensorProto.FLOAT, None)]
        graph = helper.make_graph(self._nodes, self._encoder, inputs, outputs, self._weights)
        model = helper.make_model_gen_version(graph, opset_imports=[helper.make_opsetid("", 20)])
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1
        folder = str(self._file.parent)
        options.add_session_config_entry("session.model_external_initializers_file_folder_path", folder)
        return onnxruntime.InferenceSession(model.SerializeToString(), options, providers=["CPUExecutionProvider"])
