"""Writes the tiny text encoders, and settings.json with the embeddings for other settings. See record.py."""

import json
import pathlib
import shutil
import tempfile

import transformers as hf
from sentence_transformers import SentenceTransformer
from sentence_transformers.sentence_transformer import modules

from record import fresh, here, record, scatter

words = "the good bad film cafe café The soup was fine query : , ##s".split()
texts = [{"text": t} for t in ["The good Café", "", "bad films, " * 9 + "fine"]]
pairs = [{"text": a, "pair": b} for a, b in [
    ("the film", "good [SEP] soup"), ("bad " * 20, "fine"), ("soup", "good film " * 9),
    ("the soup " * 5, "was fine " * 5), ("the soup " * 6, "was fine " * 4), ("the soup " * 9, "was fine " * 8), ("the soup " * 8, "was fine " * 9),
]]
sizes = dict(hidden_size=8, num_hidden_layers=2, num_attention_heads=2, intermediate_size=12)


def vocabulary(tokens):
    return {token: i for i, token in enumerate(tokens)}


bert = hf.BertTokenizer(vocabulary("[PAD] [UNK] [CLS] [SEP] [MASK]".split() + words), model_max_length=16)
special = "<s> <pad> </s> <unk> <mask>".split()
roberta = hf.RobertaTokenizer(vocabulary(special + list("Ġabdefghilmnopstuw,") + ["oo", "th"]), [("o", "o"), ("t", "h")], model_max_length=16)
unigram = hf.XLMRobertaTokenizer([(t, 0.0) for t in special] + [("▁" + w, -1.0) for w in words] + [("▁", -2.0), ("s", -2.0)], model_max_length=16)


def labels(*names):
    return dict(id2label=dict(enumerate(names)), label2id={name: i for i, name in enumerate(names)})


def classifier(name, model, tokenizer, activation):
    folder = fresh(name)
    scatter(model).save_pretrained(folder)
    tokenizer.save_pretrained(folder)
    tokenizer = hf.AutoTokenizer.from_pretrained(folder)
    record(folder, texts + pairs, lambda x: activation(model(**tokenizer(x["text"], x.get("pair"), truncation=True, return_tensors="pt")).logits))


def softmax(logits):
    return logits.softmax(-1)


config = dict(vocab_size=len(bert) + 1, max_position_embeddings=16)
classifier("bert", hf.BertForSequenceClassification(hf.BertConfig(**config, **sizes, **labels("pos", "neutral", "neg"))), bert, softmax)
classifier("bert-score", hf.BertForSequenceClassification(hf.BertConfig(**config, **sizes, num_labels=1)), bert, lambda y: y)
distil = hf.DistilBertConfig(**config, dim=8, n_layers=2, n_heads=2, hidden_dim=12, problem_type="multi_label_classification", **labels("b", "a"))
classifier("distilbert", hf.DistilBertForSequenceClassification(distil), hf.DistilBertTokenizer(bert.get_vocab(), model_max_length=16), lambda y: y.sigmoid())
config = dict(max_position_embeddings=19, type_vocab_size=1, **sizes, **labels("no", "yes"))
classifier("roberta", hf.RobertaForSequenceClassification(hf.RobertaConfig(vocab_size=len(roberta), **config)), roberta, softmax)
classifier("xlm-roberta", hf.XLMRobertaForSequenceClassification(hf.XLMRobertaConfig(vocab_size=len(unigram), **config)), unigram, softmax)
modern = dict(local_attention=4, global_attn_every_n_layers=2, classifier_pooling="mean", attention_bias=True, max_position_embeddings=16)
ids = dict(pad_token_id=0, bos_token_id=2, cls_token_id=2, eos_token_id=3, sep_token_id=3)
generic = hf.PreTrainedTokenizerFast(tokenizer_object=bert.backend_tokenizer, pad_token="[PAD]", model_max_length=16)
classifier("modernbert", hf.ModernBertForSequenceClassification(hf.ModernBertConfig(vocab_size=len(bert), **modern, **ids, **sizes)), generic, softmax)
texts.append({"text": "the good soup was fine, " * 25})  # longer than the last bucket of distances
mpnet = hf.MPNetTokenizer(vocabulary("<s> <pad> </s> [UNK] <mask>".split() + words), model_max_length=150)
classifier("mpnet", hf.MPNetForSequenceClassification(hf.MPNetConfig(vocab_size=len(mpnet), max_position_embeddings=152, **sizes)), mpnet, softmax)
texts.pop()


def sentences(name, tokenizer, *after):
    with tempfile.TemporaryDirectory() as plain:
        scatter(hf.BertModel(hf.BertConfig(vocab_size=len(tokenizer), max_position_embeddings=16, **sizes))).save_pretrained(plain)
        tokenizer.save_pretrained(plain)
        model = SentenceTransformer(modules=[modules.Transformer(plain), modules.Pooling(8), *after], device="cpu")
        model.save(str(fresh(name)), create_model_card=False)
    record(here / name, texts, lambda x: model.encode(x["text"]))


sentences("sentences", bert, modules.Normalize())
sentences("multilingual", unigram)  # the configuration's pad_token_id is 0, which is <s>

settings = []
for file, values in [
    ("1_Pooling/config.json", {"pooling_mode": "cls"}),
    ("1_Pooling/config.json", {"pooling_mode": ["lasttoken", "mean"]}),
    ("1_Pooling/config.json", {"pooling_mode": None, "pooling_mode_mean_tokens": True, "pooling_mode_max_tokens": True}),
    ("config_sentence_transformers.json", {"prompts": {"query": "query: "}, "default_prompt_name": "query"}),
    ("config_sentence_transformers.json", {"truncate_dim": 3}),
    ("sentence_bert_config.json", {"max_seq_length": 6}),
    ("tokenizer_config.json", {"model_max_length": 7}),
    ("tokenizer_config.json", {"model_max_length": 7, "truncation_side": "left"}),
    ("tokenizer_config.json", {"strip_accents": False}),
    ("tokenizer_config.json", {"do_lower_case": False}),
]:
    with tempfile.TemporaryDirectory() as copy:
        shutil.copytree(here / "sentences", copy, dirs_exist_ok=True)
        path = pathlib.Path(copy, file)
        path.write_text(json.dumps({k: v for k, v in (json.loads(path.read_text()) | values).items() if v is not None}))
        text = "The good Café was fine, the soups bad"
        y = SentenceTransformer(copy, device="cpu").encode(text)
    settings.append({"file": file, "values": values, "text": text, "y": [float(f"{v:.7g}") for v in y]})
(here / "settings.json").write_text("[\n" + ",\n".join(json.dumps(s, ensure_ascii=False) for s in settings) + "\n]\n")
