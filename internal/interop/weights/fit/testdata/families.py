"""Writes families/: small models of each family that Hugging Face's library has, with their configurations, and families.json
with what they compute.

    pip install torch==2.16.0 transformers==5.27.1 safetensors==0.8.0
    python families.py
"""

import json
import pathlib

import torch
import transformers as hf
from safetensors.torch import save_file

here = pathlib.Path(__file__).parent
torch.manual_seed(1)
cases = {}
x = torch.tensor([[5, 9, 3, 7, 11], [8, 4, 6, 0, 0]])


def scatter(model):
    """Gives normalizations and biases weights that are not the initial ones."""
    for t in model.parameters():
        torch.nn.init.uniform_(t, 0.1, 0.9) if t.dim() == 1 else torch.nn.init.normal_(t, std=0.3)
    return model.eval()


def record(name, model, padding=0):
    folder = here / "families" / name
    scatter(model).save_pretrained(folder)
    (folder / "generation_config.json").unlink(missing_ok=True)
    ids = torch.where(x == 0, padding, x)
    with torch.no_grad():
        y = model(input_ids=ids, attention_mask=(x != 0).long()).last_hidden_state
    cases[name] = {"x": ids.flatten().tolist(), "y": y.flatten().tolist()}


sizes = dict(vocab_size=12, hidden_size=8, num_hidden_layers=2, num_attention_heads=2, intermediate_size=12, max_position_embeddings=16)
record("bert", hf.BertModel(hf.BertConfig(**sizes)))
record("roberta", hf.RobertaModel(hf.RobertaConfig(**sizes | dict(max_position_embeddings=18, type_vocab_size=1, pad_token_id=1))), padding=1)
record("distilbert", hf.DistilBertModel(hf.DistilBertConfig(vocab_size=12, dim=8, n_layers=2, n_heads=2, hidden_dim=12, max_position_embeddings=16)))
record("gpt2", hf.GPT2Model(hf.GPT2Config(vocab_size=12, n_embd=8, n_layer=2, n_head=2, n_inner=12, n_positions=16, activation_function="gelu")))

# PyTorch's own blocks have the three projections of attention in one tensor, too.
layer = torch.nn.TransformerEncoderLayer(8, 2, 12, batch_first=True, activation="gelu")
own = scatter(torch.nn.Sequential(torch.nn.Embedding(12, 8), torch.nn.TransformerEncoder(layer, 2)))
save_file({("" if "layers" in n else "word_embeddings.") + n[2:]: t for n, t in own.state_dict().items()}, here / "families" / "torch.safetensors")
with torch.no_grad():
    y = own[1](own[0](x))
cases["torch"] = {"x": x.flatten().tolist(), "y": y.flatten().tolist()}

with open(here / "families.json", "w") as f:
    json.dump(cases, f)
    f.write("\n")
