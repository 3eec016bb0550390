"""Writes golden.json: small tokenizers with each part that this package knows, and what Hugging Face's tokenizers makes of texts.

    python golden.py
"""

import json
import pathlib

from tokenizers import AddedToken, Regex, Tokenizer, decoders, models, normalizers, pre_tokenizers, processors, trainers

TEXTS = [
    "", " ", "Hello, world!", "  Hello   wörld  \n\n next line\t\ttab ", "I'm sure they'll say it's HE'S, WE'RE: don't; 'tis o'clock'",
    "Der Fluß, die STRASSE und das Öl; CAFÉ cafe\u0301 İstanbul ΌΣΟΣ", "1234567 numbers 12,345.678 ½ ² ٣٤ Ⅷ 三", "中文字符和English混合。日本語のテキスト、한국어 텍스트",
    "שלום עולם مرحبا بالعالم नमस्ते दुनिया ไทย", "👩‍👩‍👧‍👦🏳️‍🌈👍🏽 🇩🇪 1️⃣ emoji", "a[MASK]b [MASK] [mask] <ext> <EXT> pre<ext>post x day Monday day, today",
    "control\x00\x01\x7f\x85\u200b\u200d\ufeffcharacters\u2028and\u00a0spaces\u3000", "ﬁ ﬂ Å ﷺ ㍿ ｆｕｌｌ　ｗｉｄｔｈ", "x" * 120 + " " + "ab" * 40,
    "\r\n\r\nfoo\r\n  bar\n \n", "func main() { return a[i] != b->c; } // ok...", "▁under ▁score _x_ __", "the the the cat sat on the mat, the rat ate the cat",
    "a\u0323\u0307\u0301 \u0344 q\u0307\u0323 각각", "'ſ 'S 'LL 'Ve 'd 'm're", "tail  ", "\u1fd0\u07fd\u0334 \U00011938", "e" + "\u0301\u0323" * 20 + "x a\u0344" + "\u0345\u0307" * 17, "Ġbyte Ċ ##ing </w> <0x41>",
]

LLAMA3 = r"(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}{1,3}| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+"
QWEN2 = LLAMA3.replace("{1,3}", "")
QWEN35 = QWEN2.replace(r"\p{L}+", r"[\p{L}\p{M}]+").replace(r"\s\p{L}", r"\s\p{L}\p{M}")
TEKKEN = r"[^\r\n\p{L}\p{N}]?(?:(?![a-z])[\p{L}\p{M}])*(?:(?![A-Z])[\p{L}\p{M}])+|[^\r\n\p{L}\p{N}]?[A-Z]+|\p{N}| ?[^\s\p{L}\p{N}]+[\r\n/]*|\s*[\r\n]+|\s+(?!\S)|\s+"
SPECIAL = ["[UNK]", "[CLS]", "[SEP]", "[MASK]"]


def made(model, trainer, normalizer=None, splitter=None, decoder=None, processor=None, added=()):
    t = Tokenizer(model)
    t.normalizer, t.pre_tokenizer, t.decoder, t.post_processor = normalizer, splitter, decoder, processor
    t.train_from_iterator([x for x in TEXTS if len(x) < 90], trainer)
    t.add_tokens(list(added))
    return t


def bpe(**parts):
    alphabet = parts.pop("alphabet", [])
    options = parts.pop("model", {})
    return made(models.BPE(**options), trainers.BpeTrainer(vocab_size=420, special_tokens=SPECIAL, initial_alphabet=alphabet, show_progress=False,
        **{k: v for k, v in options.items() if k in ("continuing_subword_prefix", "end_of_word_suffix")}), **parts)


def wordpiece(**parts):
    return made(models.WordPiece(unk_token="[UNK]"), trainers.WordPieceTrainer(vocab_size=420, special_tokens=SPECIAL, show_progress=False), **parts)


def words(**parts):
    return made(models.WordLevel(unk_token="[UNK]"), trainers.WordLevelTrainer(special_tokens=SPECIAL, show_progress=False), **parts)


def fallback():
    """Returns a tokenizer like Llama 2's, whose unknown characters are bytes."""
    letters = [chr(c) for c in range(0x61, 0x7B)] + ["▁", "th", "the", "▁the", "in"]
    vocab = {t: i for i, t in enumerate(["<unk>", "<s>"] + [f"<0x{b:02X}>" for b in range(256)] + letters)}
    t = Tokenizer(models.BPE(vocab, [("t", "h"), ("th", "e"), ("▁", "the"), ("i", "n")], unk_token="<unk>", fuse_unk=True, byte_fallback=True))
    t.normalizer = normalizers.Sequence([normalizers.Prepend("▁"), normalizers.Replace(" ", "▁")])
    t.decoder = decoders.Sequence([decoders.Replace("▁", " "), decoders.ByteFallback(), decoders.Fuse(), decoders.Strip(" ", 1, 0)])
    t.post_processor = processors.TemplateProcessing(single="<s> $A", pair="<s> $A <s> $B", special_tokens=[("<s>", 1)])
    t.add_special_tokens(["<s>", "<unk>"])
    return t


def unigram(byte_fallback):
    trained = made(models.Unigram(), trainers.UnigramTrainer(vocab_size=300, special_tokens=["<unk>", "</s>"], unk_token="<unk>", show_progress=False),
        splitter=pre_tokenizers.Metaspace(), normalizer=normalizers.NFKC())
    vocab = [tuple(v) for v in json.loads(trained.to_str())["model"]["vocab"] if v[0] not in "äöüßa"]
    if byte_fallback:
        vocab += [(f"<0x{b:02X}>", 0.0) for b in range(256)]
    t = Tokenizer(models.Unigram(vocab, 0, byte_fallback))
    t.normalizer, t.pre_tokenizer, t.decoder = trained.normalizer, trained.pre_tokenizer, decoders.Sequence([decoders.ByteFallback(), decoders.Metaspace()])
    return t


def cases():
    byte, alphabet = pre_tokenizers.ByteLevel, pre_tokenizers.ByteLevel.alphabet()
    level = decoders.ByteLevel()
    N, P, D = normalizers, pre_tokenizers, decoders
    yield "GPT-2", bpe(alphabet=alphabet, splitter=byte(add_prefix_space=False), decoder=level, processor=processors.ByteLevel(trim_offsets=False))
    yield "GPT-2 with a space", bpe(alphabet=alphabet, splitter=byte(add_prefix_space=True), decoder=level,
        processor=processors.RobertaProcessing(("[SEP]", 2), ("[CLS]", 1)))
    for name, pattern in ("Llama 3", LLAMA3), ("Qwen 2", QWEN2), ("Qwen3.5", QWEN35), ("Tekken", TEKKEN):
        yield name, bpe(alphabet=alphabet, normalizer=N.NFC(), decoder=level, splitter=P.Sequence([P.Split(Regex(pattern), "isolated"), byte(False, use_regex=False)]),
            model={"ignore_merges": True})
    yield "StarCoder", bpe(alphabet=alphabet, splitter=P.Sequence([P.Digits(True), byte(False)]), decoder=level)
    yield "Falcon", bpe(alphabet=alphabet, splitter=P.Sequence([P.Punctuation("contiguous"), byte(False), P.Digits(False)]), decoder=level)
    yield "normalized bytes", bpe(alphabet=alphabet, normalizer=N.ByteLevel(), decoder=level)
    yield "Llama 2", fallback()
    yield "Unigram", unigram(False)
    yield "Unigram with bytes", unigram(True)
    yield "ends of words", bpe(model={"unk_token": "[UNK]", "end_of_word_suffix": "</w>"}, normalizer=N.Lowercase(), splitter=P.BertPreTokenizer(), decoder=D.BPEDecoder())
    yield "continued words", bpe(model={"unk_token": "[UNK]", "continuing_subword_prefix": "##", "fuse_unk": True}, splitter=P.Whitespace(), decoder=D.WordPiece())
    cls = processors.TemplateProcessing(single="[CLS] $A [SEP]", pair="[CLS] $A [SEP] $B:1 [SEP]:1", special_tokens=[("[CLS]", 1), ("[SEP]", 2)])
    yield "BERT", wordpiece(normalizer=N.BertNormalizer(), splitter=P.BertPreTokenizer(), decoder=D.WordPiece(), processor=cls)
    yield "BERT, cased", wordpiece(normalizer=N.BertNormalizer(lowercase=False), splitter=P.BertPreTokenizer(), decoder=D.WordPiece(cleanup=False),
        processor=processors.BertProcessing(("[SEP]", 2), ("[CLS]", 1)))
    yield "BERT, other options", wordpiece(normalizer=N.BertNormalizer(clean_text=False, handle_chinese_chars=False, strip_accents=False), splitter=P.BertPreTokenizer())
    added = [AddedToken("<ext>", normalized=False, lstrip=True), AddedToken("day", single_word=True, normalized=True), AddedToken("HE", normalized=True, rstrip=True),
        AddedToken("[MASK]", lstrip=True, rstrip=True, normalized=False, special=True)]
    yield "added tokens", wordpiece(normalizer=N.BertNormalizer(), splitter=P.BertPreTokenizer(), decoder=D.WordPiece(), added=added)
    for scheme in "always", "first", "never":
        for split in True, False:
            yield f"Metaspace {scheme} {split}", bpe(splitter=P.Metaspace(prepend_scheme=scheme, split=split), decoder=D.Metaspace(prepend_scheme=scheme, split=split), added=["<ext>"])
    for name in "NFD", "NFC", "NFKD", "NFKC", "Lowercase", "Strip", "StripAccents":
        yield name, words(normalizer=getattr(N, name)(), splitter=P.WhitespaceSplit())
    yield "accents", words(normalizer=N.Sequence([N.NFD(), N.Lowercase(), N.StripAccents(), N.Replace(Regex(" {2,}"), "+"), N.Strip(right=False)]), splitter=P.Split(" ", "removed"))
    for behavior in "removed", "isolated", "merged_with_previous", "merged_with_next", "contiguous":
        yield f"punctuation {behavior}", words(splitter=P.Sequence([P.Punctuation(behavior), P.CharDelimiterSplit("t")]))
        yield f"split {behavior}", words(splitter=P.Split(Regex("[aeiou]+"), behavior, invert=behavior == "removed"))
        yield f"split text {behavior}", words(splitter=P.Split("the", behavior))


out = []
for name, t in cases():
    encoded = [t.encode(x) for x in TEXTS]
    out.append({"name": name, "tokenizer": json.loads(t.to_str()), "ids": [e.ids for e in encoded], "decoded": [t.decode(e.ids) for e in encoded]})
learned = Tokenizer(models.BPE())
learned.pre_tokenizer = pre_tokenizers.ByteLevel(add_prefix_space=False)
learned.train_from_iterator(TEXTS, trainers.BpeTrainer(vocab_size=400, min_frequency=2, special_tokens=["<|endoftext|>"],
    initial_alphabet=pre_tokenizers.ByteLevel.alphabet(), show_progress=False))
path = pathlib.Path(__file__).parent / "golden.json"
path.write_text(json.dumps({"texts": TEXTS, "learned": json.loads(learned.to_str())["model"]["merges"], "cases": out}, ensure_ascii=False, separators=(",", ":")).replace('{"name"', '\n{"name"') + "\n")
