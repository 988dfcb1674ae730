"""SigLIP 2's two encoders, which turn a picture or a text into a vector of length 1.

Google publishes weights but no ONNX file, so this module builds the graphs and refers to the weights in their file.

Matrix products take most of the image encoder's time, so it computes them in 8-bit integers. `make bench-model`
compares its CPU time and its vectors with those of transformers and OpenVINO.
"""

import json
import math
from collections.abc import Callable, Sequence
from functools import reduce
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray
from onnx import NodeProto, TensorProto, helper, numpy_helper
from PIL import Image

from app.builtin_model.cores import count_idle_cores

Vectors = NDArray[np.float32]

_SIDE = 224
_PATCH = 16
_PATCHES = (_SIDE // _PATCH) ** 2
_WIDTH = 768
_HEADS = 12
_LAYERS = 12
_EPSILON = 1e-6
_TOKENS = 64
_END_TOKEN = 1
_FLOAT_BYTES = 4
_MICROSOFT = "com.microsoft"
"""The domain of onnxruntime's own operators."""

_WEIGHT_MAX = 63
"""Weights get 7 bits, because sums of 8-bit products overflow on x86 processors without VNNI."""
_STATE_MAX = 127
_STATE_ZERO = 128
_BLOCK = 32
_ROTATION = (reduce(np.kron, [np.array([[1, 1], [1, -1]])] * int(math.log2(_BLOCK))) / _BLOCK**0.5).astype(np.float32)
"""An orthogonal Hadamard matrix, which spreads each value over a block of channels."""


class ImageEncoder:
    """Encodes pictures. It is thread-safe.

    A call uses one core, or ``cores`` if that many are idle. The two cases have separate sessions, because onnxruntime
    fixes the number of threads per session, and its threads spin while they wait for one that has no core.
    """

    def __init__(self, weights: Path, *, quantised: bool = True, cores: int = 1) -> None:
        graph = _Graph(weights, "vision_model")
        patches = graph.add_linear_layer("input", "embeddings.patch_embedding.")
        states = graph.add_layer_norm(graph.add_encoder(patches, quantised=quantised), "post_layernorm.")
        # One learned query attends to all patches. Its three projections are stored as one matrix.
        inputs = (graph.add_weight("head.probe"), states, states)
        projected = (
            graph.add_linear_layer(tensor, "head.attention.in_proj_", third) for third, tensor in enumerate(inputs)
        )
        pooled = graph.add_linear_layer(graph.add_attention(*projected), "head.attention.out_proj.")
        hidden = graph.add_layer_norm(pooled, "head.layernorm.")
        output = graph.add_node("Add", pooled, graph.add_mlp(hidden, "head.mlp.", graph.add_linear_layer))
        model = graph.serialize_model(TensorProto.FLOAT, [_PATCHES, 3 * _PATCH**2], output)
        del graph  # It holds a copy of the weights.
        self._cores = cores
        self._sessions = {threads: _create_inference_session(model, weights, threads) for threads in {1, cores}}

    def __call__(self, picture: Image.Image) -> Vectors:
        square = picture.convert("RGB").resize((_SIDE, _SIDE), Image.Resampling.BILINEAR)
        pixels = np.asarray(square, dtype=np.float32) / 127.5 - 1
        patches = pixels.reshape(_SIDE // _PATCH, _PATCH, _SIDE // _PATCH, _PATCH, 3).transpose(0, 2, 4, 1, 3)
        session = self._sessions[self._cores if count_idle_cores() >= self._cores else 1]
        [output] = session.run(None, {"input": patches.reshape(-1, 3 * _PATCH**2)})
        return normalise_vector(output[0])


class TextEncoder:
    """Encodes tokenised text. It needs the whole checkpoint."""

    def __init__(self, checkpoint: Path) -> None:
        graph = _Graph(checkpoint, "text_model")
        tokens = graph.add_node("Gather", graph.add_weight("embeddings.token_embedding.weight"), "input")
        output = graph.add_linear_layer(graph.add_layer_norm(graph.add_encoder(tokens), "final_layer_norm."), "head.")
        self._session = _create_inference_session(
            graph.serialize_model(TensorProto.INT64, [_TOKENS], output), checkpoint, 1
        )

    def __call__(self, tokens: Sequence[int]) -> Vectors:
        ended = [*tokens[: _TOKENS - 1], _END_TOKEN]
        [output] = self._session.run(None, {"input": np.pad(ended, (0, _TOKENS - len(ended)))})
        return normalise_vector(output[-1])


def normalise_vector(vector: Vectors) -> Vectors:
    return (vector / np.linalg.norm(vector)).astype(np.float32)


class _Graph:
    """Builds an ONNX graph. Its methods take and return the names of values."""

    def __init__(self, file: Path, encoder: str) -> None:
        self._file = file.resolve()
        self._encoder = encoder
        with file.open("rb") as content:
            self._header = json.loads(content.read(int.from_bytes(content.read(8), "little")))
        del self._header["__metadata__"]
        # Offsets are counted from the end, because the file may lack the text encoder.
        self._origin = file.stat().st_size - max(tensor["data_offsets"][1] for tensor in self._header.values())
        self._nodes: list[NodeProto] = []
        self._weights: list[TensorProto] = []
        self._quantised: dict[str, tuple[str, str]] = {}

    def add_node(self, operator: str, *inputs: str, **attributes: Any) -> str:
        output = f"value{len(self._nodes)}"
        self._nodes.append(helper.make_node(operator, inputs, [output], **attributes))
        return output

    def add_constant(self, value: Any) -> str:
        return self.add_node("Constant", value=numpy_helper.from_array(np.array(value)))

    def add_weight(self, name: str, third: int | None = None) -> str:
        """Returns a tensor of the file as a vector or a matrix, or one third of its rows."""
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

    def add_linear_layer(self, states: str, prefix: str, third: int | None = None) -> str:
        matrix = self.add_weight(f"{prefix}weight", third)
        bias = self.add_weight(f"{prefix}bias", third)
        return self.add_node("Gemm", states, matrix, bias, transB=1)

    def add_quantised_linear_layer(self, states: str, prefix: str) -> str:
        """Multiplies in integers, which takes half the time of ``linear``."""
        if states not in self._quantised:
            self._quantised[states] = self._quantise_states(states)
        integers, patch_scales = self._quantised[states]
        matrix, column_scales = self._quantise_weights(prefix)
        inputs = (
            integers,
            matrix,
            self.add_constant(np.float32(1)),
            column_scales,
            self.add_constant(np.uint8(_STATE_ZERO)),
        )
        product = self.add_node("MatMulIntegerToFloat", *inputs, domain=_MICROSOFT)
        return self.add_node("Add", self.add_node("Mul", product, patch_scales), self.add_weight(f"{prefix}bias"))

    def _quantise_states(self, states: str) -> tuple[str, str]:
        """Returns the rotated states as integers, and the scale of each patch.

        A few channels and a few patches are far larger than the rest, so one scale for all would spoil the vectors.
        The rotation evens out the channels. It does not change the product, because the weights are rotated too.
        """
        blocks = self.add_node("Reshape", states, self.add_constant([-1, _BLOCK]))
        blocks = self.add_node("MatMul", blocks, self.add_constant(_ROTATION))
        rotated = self.add_node("Reshape", blocks, self.add_constant([_PATCHES, -1]))
        channels = self.add_constant([1])
        highest = self.add_node("ReduceMax", rotated, channels)
        lowest = self.add_node("ReduceMin", rotated, channels)
        largest = self.add_node("Max", highest, self.add_node("Neg", lowest), self.add_constant(np.float32(_EPSILON)))
        scales = self.add_node("Div", largest, self.add_constant(np.float32(_STATE_MAX)))
        zeros = self.add_constant(np.full(_PATCHES, _STATE_ZERO, np.uint8))
        return self.add_node("QuantizeLinear", rotated, self.add_node("Squeeze", scales), zeros, axis=0), scales

    def _quantise_weights(self, prefix: str) -> tuple[str, str]:
        """Returns the rotated matrix as integers, and the scale of each column."""
        stored = self._header[f"{self._encoder}.{prefix}weight"]
        offset = self._origin + stored["data_offsets"][0]
        floats = np.fromfile(self._file, np.float32, math.prod(stored["shape"]), offset=offset)
        matrix = (floats.reshape(-1, _BLOCK) @ _ROTATION).reshape(stored["shape"]).T
        scales = np.abs(matrix).max(axis=0) / _WEIGHT_MAX
        return self.add_constant(np.rint(matrix / scales).astype(np.int8)), self.add_constant(scales)

    def add_layer_norm(self, states: str, prefix: str) -> str:
        scale = self.add_weight(f"{prefix}weight")
        bias = self.add_weight(f"{prefix}bias")
        return self.add_node("LayerNormalization", states, scale, bias, epsilon=_EPSILON)

    def add_mlp(self, states: str, prefix: str, linear: Callable[[str, str], str]) -> str:
        return linear(self.add_node("Gelu", linear(states, f"{prefix}fc1."), approximate="tanh"), f"{prefix}fc2.")

    def add_attention(self, query: str, key: str, value: str) -> str:
        batches = (
            self.add_node("Reshape", tensor, self.add_constant([1, -1, _WIDTH])) for tensor in (query, key, value)
        )
        mixed = self.add_node("MultiHeadAttention", *batches, num_heads=_HEADS, domain=_MICROSOFT)
        return self.add_node("Reshape", mixed, self.add_constant([-1, _WIDTH]))

    def add_encoder(self, embedded: str, *, quantised: bool = False) -> str:
        linear = self.add_quantised_linear_layer if quantised else self.add_linear_layer
        states = self.add_node("Add", embedded, self.add_weight("embeddings.position_embedding.weight"))
        for number in range(_LAYERS):
            layer = f"encoder.layers.{number}."
            normed = self.add_layer_norm(states, f"{layer}layer_norm1.")
            attended = self.add_attention(
                *(linear(normed, f"{layer}self_attn.{projection}_proj.") for projection in "qkv")
            )
            states = self.add_node("Add", states, linear(attended, f"{layer}self_attn.out_proj."))
            normed = self.add_layer_norm(states, f"{layer}layer_norm2.")
            states = self.add_node("Add", states, self.add_mlp(normed, f"{layer}mlp.", linear))
        return states

    def serialize_model(self, input_type: int, input_shape: Sequence[int], output: str) -> bytes:
        inputs = [helper.make_tensor_value_info("input", input_type, input_shape)]
        outputs = [helper.make_tensor_value_info(output, TensorProto.FLOAT, None)]
        graph = helper.make_graph(self._nodes, self._encoder, inputs, outputs, self._weights)
        model = helper.make_model_gen_version(graph, opset_imports=[helper.make_opsetid("", 20)])
        return bytes(model.SerializeToString())


def _create_inference_session(model: bytes, weights: Path, threads: int) -> Any:
    # The rest of this package is also tested on versions of Python for which onnxruntime has no wheel.
    import onnxruntime

    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = threads
    options.add_session_config_entry("session.intra_op.allow_spinning", "0")
    folder = str(weights.resolve().parent)
    options.add_session_config_entry("session.model_external_initializers_file_folder_path", folder)
    return onnxruntime.InferenceSession(model, options, providers=["CPUExecutionProvider"])
