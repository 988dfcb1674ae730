"""Converts SmolVLM to the two GGUF files that Ollama and llama.cpp load: ``python convert.py SOURCE TARGET``.

llama.cpp's own converter would need PyTorch. To save CPU time, the result sees a photo as one tile of 256 pixels, which
becomes 16 tokens.
"""

import json
import sys
from pathlib import Path
from typing import Any

import gguf
import ml_dtypes  # noqa: F401 (It registers bfloat16 with NumPy.)
import numpy as np
from safetensors.numpy import load_file

Tensors = dict[str, np.ndarray]

TILE_PIXELS = 256
VISION_PREFIXES = ("model.vision_model.", "model.connector.")


def write_language_model(source: Path, config: dict[str, Any], tensors: Tensors, file: Path) -> None:
    writer = gguf.GGUFWriter(file, "llama")
    writer.add_file_type(gguf.LlamaFileType.MOSTLY_Q8_0)
    for add, key in (
        (writer.add_block_count, "num_hidden_layers"),
        (writer.add_context_length, "max_position_embeddings"),
        (writer.add_embedding_length, "hidden_size"),
        (writer.add_feed_forward_length, "intermediate_size"),
        (writer.add_head_count, "num_attention_heads"),
        (writer.add_head_count_kv, "num_key_value_heads"),
        (writer.add_layer_norm_rms_eps, "rms_norm_eps"),
        (writer.add_rope_freq_base, "rope_theta"),
    ):
        add(config[key])
    add_tokenizer(writer, source)
    renamed = {
        name.replace(".text_model.", "."): (
            interleave_rotary_pairs(weights, config["head_dim"]) if "q_proj" in name or "k_proj" in name else weights
        )
        for name, weights in tensors.items()
        if not name.startswith(VISION_PREFIXES)
    }
    write_tensors(writer, renamed, gguf.get_tensor_name_map(gguf.MODEL_ARCH.LLAMA, config["num_hidden_layers"]))


def add_tokenizer(writer: gguf.GGUFWriter, source: Path) -> None:
    tokenizer = json.loads((source / "tokenizer.json").read_text())
    special = {token["id"]: token["content"] for token in tokenizer["added_tokens"]}
    by_id = {number: text for text, number in tokenizer["model"]["vocab"].items()} | special
    numbers = range(len(by_id))
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre("smollm")
    writer.add_token_list([by_id[number] for number in numbers])
    writer.add_token_types([gguf.TokenType["CONTROL" if number in special else "NORMAL"] for number in numbers])
    gguf.SpecialVocab(source, load_merges=True).add_to_gguf(writer)


def interleave_rotary_pairs(weights: np.ndarray, head_size: int) -> np.ndarray:
    """transformers pairs each row of a head with one in its second half, whereas llama.cpp pairs adjacent rows."""
    order = np.arange(len(weights)).reshape(-1, 2, head_size // 2).transpose(0, 2, 1).ravel()
    return weights[order]


def write_projector(config: dict[str, Any], tensors: Tensors, file: Path) -> None:
    vision = config["vision_config"]
    writer = gguf.GGUFWriter(file, "clip")
    writer.add_type("mmproj")
    writer.add_clip_has_vision_encoder(True)
    writer.add_clip_projector_type(config["model_type"])
    writer.add_vision_projection_dim(config["text_config"]["hidden_size"])
    writer.add_vision_projector_scale_factor(config["scale_factor"])
    writer.add_vision_image_size(TILE_PIXELS)
    writer.add_vision_use_gelu(True)
    for add in (writer.add_vision_image_mean, writer.add_vision_image_std):
        add([0.5, 0.5, 0.5])
    for add, key in (
        (writer.add_vision_attention_layernorm_eps, "layer_norm_eps"),
        (writer.add_vision_block_count, "num_hidden_layers"),
        (writer.add_vision_embedding_length, "hidden_size"),
        (writer.add_vision_feed_forward_length, "intermediate_size"),
        (writer.add_vision_head_count, "num_attention_heads"),
        (writer.add_vision_patch_size, "patch_size"),
    ):
        add(vision[key])
    resized = {
        name: shrink_positions(weights, TILE_PIXELS // vision["patch_size"]) if "position_embed" in name else weights
        for name, weights in tensors.items()
        if name.startswith(VISION_PREFIXES)
    }
    write_tensors(writer, resized, gguf.get_tensor_name_map(gguf.MODEL_ARCH.MMPROJ, vision["num_hidden_layers"]))


def shrink_positions(embeddings: np.ndarray, side: int) -> np.ndarray:
    """Averages a square grid of position embeddings down to ``side`` patches per side."""
    factor = round(len(embeddings) ** 0.5) // side
    return embeddings.reshape(side, factor, side, factor, -1).mean(axis=(1, 3)).reshape(side * side, -1)


def write_tensors(writer: gguf.GGUFWriter, tensors: Tensors, names: gguf.TensorNameMap) -> None:
    """Completes the file. Matrices get 8 bits per value, except for the image encoder's embeddings."""
    for name, weights in tensors.items():
        is_matrix = weights.ndim == 2 and ".embeddings." not in name
        precision = gguf.GGMLQuantizationType.Q8_0 if is_matrix else gguf.GGMLQuantizationType.F32
        gguf_name = names.get_name(name, try_suffixes=(".weight", ".bias"))
        writer.add_tensor(gguf_name, gguf.quantize(weights, precision), raw_dtype=precision)
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


def main(source: Path, target: Path) -> None:
    config = json.loads((source / "config.json").read_text())
    tensors = {name: weights.astype(np.float32) for name, weights in load_file(source / "model.safetensors").items()}
    write_language_model(source, config["text_config"], tensors, target / "model.gguf")
    write_projector(config, tensors, target / "mmproj.gguf")


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
