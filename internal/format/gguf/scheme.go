package gguf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A GGUF file does not describe how texts are split, as a tokenizer.json does. It names one of the schemes that are built into llama.cpp.

// Scheme is a tokenization algorithm of llama.cpp.
type Scheme struct {
	Pre string // the name of the pre-tokenizer of byte-level BPE; empty for the BPE of SentencePiece

	spacePrefix bool   // a space is added at the start, and after each special token
	caveat      string // how llama.cpp differs from the tokenizer
}

// words is the Split of Llama 3 and Qwen, which differ in the length of a group of digits.
func words(digits string) string { return `Split("` + wordPattern(digits) + `" Isolated)` }

func wordPattern(digits string) string {
	return `(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|` + digits + `| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+`
}

// tekkenPattern splits a text as llama.cpp does for Mistral's Tekken. A word ends before a capital, but only ASCII letters have a case.
const tekkenPattern = `[^\r\n\p{L}\p{N}]?(?:(?![a-z])[\p{L}\p{M}])*(?:(?![A-Z])[\p{L}\p{M}])+|[^\r\n\p{L}\p{N}]?[A-Z]+|\p{N}| ?[^\s\p{L}\p{N}]+[\r\n/]*|\s*[\r\n]+|\s+(?!\S)|\s+`

// withMarks makes the words of a pattern include combining marks.
var withMarks = strings.NewReplacer(`\p{L}+`, `[\p{L}\p{M}]+`, `\s\p{L}`, `\s\p{L}\p{M}`)

// schemes maps the steps of a tokenizer to the scheme that gives the same tokens. The exception is NFC, which llama.cpp does not apply.
var schemes = map[string]Scheme{
	`ByteLevel(use_regex), BPE`:                            {Pre: "gpt-2"},
	`Digits(individual_digits), ByteLevel(use_regex), BPE`: {Pre: "smollm"},

	words(`\p{N}{1,3}`) + `, ByteLevel, BPE(ignore_merges)`: {Pre: "llama-bpe"},
	words(`\p{N}`) + `, ByteLevel, BPE`:                     {Pre: "qwen2"},
	`NFC, ` + words(`\p{N}`) + `, ByteLevel, BPE`:           {Pre: "qwen2"},

	// Qwen3.5, whose words include combining marks.
	`NFC, ` + withMarks.Replace(words(`\p{N}`)) + `, ByteLevel, BPE`: {Pre: "qwen35"},
	withMarks.Replace(words(`\p{N}`)) + `, ByteLevel, BPE`:           {Pre: "qwen35"},

	`Split("` + tekkenPattern + `" Isolated), ByteLevel, BPE(ignore_merges)`: {Pre: "tekken"},

	// Granite 4. The matches cover any text, so removing the rest isolates them.
	strings.Replace(words(`\p{N}{1,3}`), "Isolated", "Removed invert", 1) + `, ByteLevel, BPE`: {Pre: "dbrx"},
	words(`\p{N}{1,3}`) + `, ByteLevel, BPE`:                                                   {Pre: "dbrx"},

	// Gemma. No space is left for its Split.
	`Replace(" " ▁), BPE(byte_fallback)`:                                {},
	`Replace(" " ▁), Split(" " MergedWithPrevious), BPE(byte_fallback)`: {},

	// Llama 2, as different versions of transformers save it.
	`Prepend(▁), Replace(" " ▁), BPE(byte_fallback)`: {spacePrefix: true},
	`Metaspace(▁ always), BPE(byte_fallback)`:        {spacePrefix: true, caveat: "add a space before a text that begins with one"},
	`Metaspace(▁ first), BPE(byte_fallback)`:         {spacePrefix: true, caveat: "add a space after each special token"},
}

// component is a normalizer, a pre-tokenizer or a model, with all settings of the types in schemes that change token ids.
type component struct {
	Type                       string
	Normalizers, PreTokenizers []component // of a Sequence

	Pattern                                 struct{ String, Regex string }
	Behavior, Content, Prepend, Replacement string
	Invert, Split                           bool

	PrependScheme string `json:"prepend_scheme"`
	PrefixSpace   bool   `json:"add_prefix_space"`
	UseRegex      bool   `json:"use_regex"`
	Digits        bool   `json:"individual_digits"`
	Prefix        string `json:"continuing_subword_prefix"`
	Suffix        string `json:"end_of_word_suffix"`
	ByteFallback  bool   `json:"byte_fallback"`
	IgnoreMerges  bool   `json:"ignore_merges"`
}

// steps describes each of some components by its type and the settings that are not empty. It flattens sequences.
func steps(components ...component) (all []string) {
	for _, c := range components {
		if c.Type == "" || c.Type == "Sequence" {
			all = slices.Concat(all, steps(c.Normalizers...), steps(c.PreTokenizers...))
		} else if settings := c.settings(); settings != "" {
			all = append(all, fmt.Sprintf("%s(%s)", c.Type, settings))
		} else {
			all = append(all, c.Type)
		}
	}
	return all
}

func (c component) settings() string {
	when := func(set bool, text string) string {
		if set {
			return text
		}
		return ""
	}
	pattern := cmp.Or(c.Pattern.Regex, c.Pattern.String)
	all := []string{
		when(pattern != "", `"`+pattern+`"`), c.Behavior, c.Content, c.Prepend, c.Replacement, c.PrependScheme, c.Prefix, c.Suffix,
		when(c.Invert, "invert"), when(c.Split, "split"), when(c.PrefixSpace, "add_prefix_space"), when(c.UseRegex, "use_regex"),
		when(c.Digits, "individual_digits"), when(c.ByteFallback, "byte_fallback"), when(c.IgnoreMerges, "ignore_merges"),
	}
	return strings.Join(slices.DeleteFunc(all, func(s string) bool { return s == "" }), " ")
}
