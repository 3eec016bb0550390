"""Writes the fixtures of this directory with Hugging Face Transformers.

model/ is the directory of a tiny chat model without weights. recorded.json holds what apply_chat_template returns for each template and
chat: the text, or null if it raises an error. For the template of model/, it also holds the token ids and the mask of the answers.
"""
import json
import pathlib

from tokenizers import Tokenizer, decoders, models, processors
from transformers import PreTrainedTokenizerFast

HERE = pathlib.Path(__file__).parent

TEMPLATES = {
    "model": """{{ bos_token }}{% for m in messages %}
  {% if m.role == 'assistant' %}
<turn>bot
{% generation %}{{ m.content | trim }}{{ eos_token }}{% endgeneration %}

  {% else %}
<turn>{{ m['role'] }}
{{ m.content }}{{ eos_token }}
  {% endif %}
{% endfor %}
{% if add_generation_prompt %}
<turn>bot
{% endif %}
""",
    "whitespace": """{# it's a comment.strip() #}\r
  {% for m in messages %} {{ loop.index }} {% if not loop.last %},{% endif %}
\t{%+ if m.content %}a.strip(){% endif -%}  {% endfor %}""",
    "methods": """{% for m in messages if m.get('content') %}{% if not (m.role.startswith('a') and m.role.endswith("t")) %}{% continue %}{% endif %}
{{ m.content.split('</think>')[-1].lstrip('\\n').rstrip() + (m['role'] ~ '.x(').upper().replace('S', 'Z'.lower()) }}
{{ m.get('name', 'none'.strip('ne')) }}{{ loop.cycle(1, 2) }}{{ messages[0].keys() | join }}{% endfor %}""",
    "tools": """{% if tools is not none %}{{ tools | tojson(indent=2) }}{% endif %}{% for m in messages %}{% if 'tool_calls' in m %}
{% for call in m.tool_calls %}{{ call | tojson }}{% for k, v in call.arguments.items() %}{{ k }}={{ v is string }}{% endfor %}
{{ call.arguments | items | map('first') | join }}{% endfor %}{% endif %}{{ m.content | tojson(ensure_ascii=False) }}{% endfor %}""",
    "strict": """{% set ns = namespace(n=0) %}{% for m in messages %}{% set ns.n = ns.n + 1 %}
{% if (m.role == 'user') != (loop.index0 % 2 == 0) %}{{ raise_exception('roles must alternate') }}{% endif %}{% endfor %}{{ ns.n }}""",
}


def chat(*turns):
    return [{"role": role, "content": content} for role, content in turns]


CALL = {"name": "find", "arguments": {"z": 3, "a": "<é\u2028\x01>", "f": 1.0, "l": [True, None, 2.5, {}, []]}}
CHATS = [
    {"messages": chat(("user", "hi"))},
    {"messages": chat(("system", "be brief"), ("user", "a\n\nb "), ("assistant", "\u00a0 the end\t"))},
    {"messages": chat(("user", "one"), ("assistant", "two"), ("user", 'the "3"'), ("assistant", "x</think>\n\nfour "))},
    {"messages": chat(("user", "a")) + [{"role": "assistant", "content": "", "tool_calls": [CALL]}], "tools": [{"name": "find", "about": CALL}]},
]

tokens = ["<s>", "<turn>", "<end>", "<eot>", *"\n abcdefghijklmnopqrstuvwxyz", "th", "the", " the"]
merges = [("t", "h"), ("th", "e"), (" ", "the")]
backend = Tokenizer(models.BPE({t: i for i, t in enumerate(tokens)}, merges))
backend.decoder = decoders.Fuse()
backend.add_special_tokens(tokens[:4])
backend.post_processor = processors.TemplateProcessing(single="<s> $A", special_tokens=[("<s>", 0)])
tokenizer = PreTrainedTokenizerFast(tokenizer_object=backend, bos_token="<s>", eos_token="<end>", pad_token="<end>", chat_template=TEMPLATES["model"])
tokenizer.save_pretrained(HERE / "model")
(HERE / "model/tokenizer.json").write_text(backend.to_str() + "\n")
(HERE / "model/generation_config.json").write_text(json.dumps({"eos_token_id": [2, 3]}) + "\n")

cases = []
for name in TEMPLATES:
    for i, c in enumerate(CHATS):
        args = dict(tools=c.get("tools"), chat_template=TEMPLATES[name], add_generation_prompt=c["messages"][-1]["role"] == "user")
        case = {"template": name, "chat": i, "prompt": args["add_generation_prompt"], "text": None}
        try:
            case["text"] = tokenizer.apply_chat_template(c["messages"], tokenize=False, **args)
        except Exception as e:
            assert "alternate" in str(e), e
        if name == "model":
            out = tokenizer.apply_chat_template(c["messages"], return_dict=True, return_assistant_tokens_mask=True, **args)
            case["ids"], case["mask"] = out["input_ids"], out["assistant_masks"]
        cases.append(case)
(HERE / "recorded.json").write_text(json.dumps({"templates": TEMPLATES, "chats": CHATS, "cases": cases}) + "\n")
