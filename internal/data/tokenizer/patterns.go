package tokenizer

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"
)

// Patterns of published tokenizers. They need lookahead, which Go's regexp does not support, and their matches cover any text.
const (
	gpt2Pattern   = `'s|'t|'re|'ve|'m|'ll|'d| ?\p{L}+| ?\p{N}+| ?[^\s\p{L}\p{N}]+|\s+(?!\S)|\s+`
	llama3Pattern = `(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}{1,3}| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+`
	qwen2Pattern  = `(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+`
	qwen35Pattern = `(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?[\p{L}\p{M}]+|\p{N}| ?[^\s\p{L}\p{M}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+`

	// Mistral's Tekken in a GGUF file, where only ASCII letters have a case.
	tekkenPattern = `[^\r\n\p{L}\p{N}]?(?:(?![a-z])[\p{L}\p{M}])*(?:(?![A-Z])[\p{L}\p{M}])+|[^\r\n\p{L}\p{N}]?[A-Z]+|\p{N}| ?[^\s\p{L}\p{N}]+[\r\n/]*|\s*[\r\n]+|\s+(?!\S)|\s+`
)

// finder returns the first match in text that begins at from or later, or -1.
type finder func(text []byte, from int) (start, end int)

// A matcher is a compiled pattern. It returns the finder for one text.
type matcher func(text []byte) finder

// always returns the matcher of a finder that works for every text.
func always(find finder) matcher { return func([]byte) finder { return find } }

func findText(s string) finder {
	want := []byte(s)
	return func(text []byte, from int) (start, end int) {
		i := bytes.Index(text[from:], want)
		if i < 0 {
			return -1, -1
		}
		return from + i, from + i + len(want)
	}
}

// matcher compiles a pattern.
func (p pattern) matcher() (matcher, error) {
	if (p.String == nil) == (p.Regex == nil) {
		return nil, errors.New("pattern: expected either String or Regex")
	}
	if p.String != nil {
		if *p.String == "" {
			return nil, errors.New("pattern: must not be empty")
		}
		return always(findText(*p.String)), nil
	}
	match := func(end func([]byte, int) int) matcher {
		return always(func(text []byte, from int) (int, int) { return from, end(text, from) })
	}
	switch *p.Regex {
	case gpt2Pattern:
		return match(gpt2Word), nil
	case llama3Pattern:
		return match(func(text []byte, from int) int { return llama3Word(text, from, 3, letter) }), nil
	case qwen2Pattern:
		return match(func(text []byte, from int) int { return llama3Word(text, from, 1, letter) }), nil
	case qwen35Pattern:
		return match(func(text []byte, from int) int { return llama3Word(text, from, 1, letter|patternMark) }), nil
	case tekkenPattern:
		return match(tekkenWord), nil
	}
	return simple(*p.Regex)
}

// simple compiles regular expressions made of literals, sets, alternatives and repetitions. Classes such as \s match different
// characters in Go and in Hugging Face, so they are rejected.
func simple(expression string) (matcher, error) {
	re, err := regexp.Compile(expression)
	special := strings.ContainsAny(expression, `\.^$`) || strings.Contains(expression, "(?") || strings.Contains(expression, "[:")
	if err != nil || special || re.Match(nil) {
		return nil, fmt.Errorf("pattern: %q is not supported (expected the pattern of GPT-2, Llama 3 or Qwen, or one without character classes and anchors)", expression)
	}
	program, rereads, err := compileBounded(expression)
	if err != nil {
		return nil, fmt.Errorf("pattern: %.100q is not supported: %w", expression, err)
	}
	if rereads {
		// The automaton is built at its first use, so only for a file that is within its limits.
		build := sync.OnceValue(func() *automaton { return newAutomaton(program) })
		return func(text []byte) finder { return build().finderFor(text) }, nil
	}
	return always(func(text []byte, from int) (int, int) {
		at := re.FindIndex(text[from:])
		if at == nil {
			return -1, -1
		}
		return from + at[0], from + at[1]
	}), nil
}

// gpt2Word returns the end of the match of gpt2Pattern at from.
func gpt2Word(text []byte, from int) int {
	if text[from] == '\'' {
		if n := contraction(text[from+1:], false); n > 0 {
			return from + 1 + n
		}
	}
	at := from
	if text[from] == ' ' && from+1 < len(text) {
		at++
	}
	r, n := utf8.DecodeRune(text[at:])
	class := properties(r) & (letter | number | space)
	if class == space {
		return spaces(text, from)
	}
	return run(text, at+n, class, letter|number|space)
}

// run returns the end of the characters from at on whose properties in mask are class.
func run(text []byte, at int, class, mask property) int {
	for at < len(text) {
		r, n := utf8.DecodeRune(text[at:])
		if properties(r)&mask != class {
			break
		}
		at += n
	}
	return at
}

// runOfAny returns the end of the run of characters, starting at index at, that each have any of the given properties.
func runOfAny(text []byte, at int, some property) int {
	for at < len(text) {
		r, n := utf8.DecodeRune(text[at:])
		if properties(r)&some == 0 {
			break
		}
		at += n
	}
	return at
}

// spaces returns the end of \s+(?!\S)|\s+ at from: a run of whitespace, except for the last space before a word.
func spaces(text []byte, from int) int {
	end := run(text, from, space, space)
	if end == len(text) {
		return end
	}
	if _, last := utf8.DecodeLastRune(text[from:end]); end-last > from {
		return end - last
	}
	return end
}

// contraction returns the length of s, t, re, ve, m, ll or d at the beginning of a text, or 0.
func contraction(text []byte, anyCase bool) int {
	if anyCase && bytes.HasPrefix(text, []byte("ſ")) { // case-folds to s
		return len("ſ")
	}
	var letters [2]byte
	copy(letters[:], text)
	if anyCase {
		letters[0] |= 'a' - 'A'
		letters[1] |= 'a' - 'A'
	}
	switch letters[0] {
	case 's', 't', 'm', 'd':
		return 1
	}
	switch string(letters[:]) {
	case "re", "ve", "ll":
		return 2
	}
	return 0
}

// llama3Word returns the end of the match of llama3Pattern at from. A number has at most digits digits, and the characters of a word have
// one of the properties in letters.
func llama3Word(text []byte, from, digits int, letters property) int {
	if text[from] == '\'' {
		if n := contraction(text[from+1:], true); n > 0 {
			return from + 1 + n
		}
	}
	classes := letters | number | space
	r, n := utf8.DecodeRune(text[from:])
	class := properties(r) & classes
	if class&letters != 0 {
		return runOfAny(text, from+n, letters)
	}
	if class == number {
		at := from
		for ; digits > 0 && at < len(text); digits-- {
			r, n := utf8.DecodeRune(text[at:])
			if !is(r, number) {
				break
			}
			at += n
		}
		return at
	}
	if r != '\r' && r != '\n' {
		if end := runOfAny(text, from+n, letters); end > from+n {
			return end
		}
	}
	return symbolsOrSpaces(text, from, classes, "\r\n")
}

// tekkenWord returns the end of the match of tekkenPattern at from.
func tekkenWord(text []byte, from int) int {
	r, n := utf8.DecodeRune(text[from:])
	if is(r, number) {
		return from + n
	}
	start := from
	if properties(r)&(letter|patternMark) == 0 && r != '\r' && r != '\n' {
		start += n
	}
	at, end, lower := start, 0, false // end follows the last letter that is no capital
	for ; at < len(text); at += n {
		r, n = utf8.DecodeRune(text[at:])
		capital := 'A' <= r && r <= 'Z'
		if properties(r)&(letter|patternMark) == 0 || capital && lower {
			break
		}
		if !capital {
			end, lower = at+n, lower || r < utf8.RuneSelf
		}
	}
	if at > start {
		return cmp.Or(end, at)
	}
	return symbolsOrSpaces(text, from, letter|number|space, "\r\n/")
}

// symbolsOrSpaces returns the end of the match of ` ?[^CLASSES]+[TRAILING]*|\s*[\r\n]+|\s+(?!\S)|\s+` at from.
func symbolsOrSpaces(text []byte, from int, classes property, trailing string) int {
	at := from
	if text[from] == ' ' {
		at++
	}
	if end := run(text, at, 0, classes); end > at {
		for end < len(text) && strings.IndexByte(trailing, text[end]) >= 0 {
			end++
		}
		return end
	}
	end := run(text, from, space, space)
	if last := bytes.LastIndexAny(text[from:end], "\r\n"); last >= 0 {
		return from + last + 1
	}
	return spaces(text, from)
}
