package tokenizer

import (
	"bytes"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"
)

// Encoding and decoding cannot fail, and should not pay for checks. A file is therefore rejected when it is read,
// unless their time and memory are proportional to the length of every text.

// The limits of a file. Each comment ends with what is usual in published tokenizers.
const (
	maxGrowth       = 1 << 12 // bytes that one byte of a text may become; the bound is 4 to 2,000
	maxStages       = 1 << 10 // components that a text passes through; about 10
	maxSearched     = 1 << 10 // bytes of a token that is searched for at each position of a text; about 100
	maxAffixes      = 1 << 10 // special tokens around a text; 3
	maxInstructions = 1 << 8  // of a compiled regular expression; about 10
)

// Added tokens may exceed maxSearched within these limits, in bytes. A position of a text costs one lookup for each
// length of a token, so the long tokens together cost at most as much as those of all shorter lengths.
const (
	maxAdded     = 1 << 16                       // of one token, which the normalizer may multiply by maxGrowth
	maxLongAdded = maxSearched * maxSearched / 2 // of all tokens that exceed maxSearched
)

var errAffixes = fmt.Errorf("more than %d special tokens surround a text", maxAffixes)

// checkLimits returns an error if the components of a file could take time or memory out of proportion to a text.
func (f *file) checkLimits() error {
	encoding := slices.Concat(flatten(f.Normalizer), flatten(f.PreTokenizer), []any{f.Model})
	if err := checkStages("normalizer, pre_tokenizer and model", encoding); err != nil {
		return err
	}
	if err := checkStages("decoder", flatten(f.Decoder)); err != nil {
		return err
	}
	if n := len(flatten(f.PostProcessor)); n > maxStages {
		return fmt.Errorf("post_processor: %d components, the limit is %d", n, maxStages)
	}
	longest := 0
	switch m := f.Model.(type) {
	case *unigram:
		for _, t := range m.Vocab {
			longest = max(longest, len(t.token))
		}
	case *wordPiece: // it does not search in longer words
		longest = min(m.longest, utf8.UTFMax*min(m.MaxWord, maxSearched))
	}
	return checkSearched("model", longest, maxSearched)
}

// checkSearched returns an error if a token of some bytes is too long to be searched for.
func checkSearched(section string, size, limit int) error {
	if size > limit {
		return fmt.Errorf("%s: a token has %d bytes, the limit is %d (shorten the token)", section, size, limit)
	}
	return nil
}

// longTokens is the number of bytes in the added tokens that exceed maxSearched.
type longTokens int

// add counts an added token of some bytes, and returns an error if it exceeds a limit.
func (l *longTokens) add(section string, size int) error {
	if err := checkSearched(section, size, maxAdded); err != nil || size <= maxSearched {
		return err
	}
	*l += longTokens(size)
	if *l > maxLongAdded {
		const text = "%s: the tokens of more than %d bytes together exceed the limit of %d bytes (shorten some)"
		return fmt.Errorf(text, section, maxSearched, maxLongAdded)
	}
	return nil
}

// flatten returns the components of nested sequences, in order.
func flatten[T any](parts ...T) (all []any) {
	for _, part := range parts {
		switch p := any(part).(type) {
		case nil:
		case *normalizerSequence:
			all = append(all, flatten(p.parts...)...)
		case *preTokenizerSequence:
			all = append(all, flatten(p.parts...)...)
		case *processorSequence:
			all = append(all, flatten(p.parts...)...)
		case *decoderSequence:
			all = append(all, flatten(p.parts...)...)
		default:
			all = append(all, p)
		}
	}
	return all
}

// checkStages returns an error if too many components follow each other, or if they can lengthen a text too much.
func checkStages(section string, stages []any) error {
	if len(stages) > maxStages {
		return fmt.Errorf("%s: %d components, the limit is %d", section, len(stages), maxStages)
	}
	var g growth
	g.fill(1)
	for _, stage := range slices.Backward(stages) {
		g.precede(stage)
		g.atLeast(markBytes(stage))
		if g.largest() > maxGrowth {
			return fmt.Errorf("%s: a text could grow to more than %d times its size, which is the limit",
				section, maxGrowth)
		}
	}
	return nil
}

// growth bounds the number of bytes that each byte of a text becomes in some stages. Replacements of different
// characters do not multiply, so there is a bound for each value of a byte.
type growth [256]float64

func (g *growth) largest() float64 { return slices.Max(g[:]) }

func (g *growth) fill(n float64) {
	for b := range g {
		g[b] = n
	}
}

// atLeast accounts for a stage that needs some bytes of memory for each byte of its input.
func (g *growth) atLeast(n float64) {
	for b := range g {
		g[b] = max(g[b], n)
	}
}

// markBytes returns the memory that the [automaton] of a stage needs for each byte of a text, or 0 if it has none.
func markBytes(stage any) float64 {
	var p pattern
	switch s := stage.(type) {
	case *replace:
		p = s.Pattern
	case *split:
		p = s.Pattern
	}
	if p.Regex == nil || strings.Contains(*p.Regex, `\`) { // the known patterns with classes have their own code
		return 0
	}
	if program, rereads, err := compileBounded(*p.Regex); err == nil && rereads { // matcher reports the error
		return float64(8 * setWords(program))
	}
	return 0
}

// of returns the bytes that a text becomes.
func (g *growth) of(text string) (n float64) {
	for _, b := range []byte(text) {
		n += g[b]
	}
	return n
}

// insert accounts for a stage that adds a text to its input, which has at least one byte.
func (g *growth) insert(text string) {
	n := g.of(text)
	for b := range g {
		g[b] += n
	}
}

// replace accounts for a stage that replaces a text by another.
func (g *growth) replace(old, with string) {
	n := g.of(with) / float64(len(old))
	for _, b := range []byte(old) {
		g[b] = max(g[b], n)
	}
}

// scale accounts for a stage that turns a byte into some others, whichever these are.
func (g *growth) scale(factor float64) { g.fill(factor * g.largest()) }

// precede adds a stage before the others.
func (g *growth) precede(stage any) {
	const canonical, compatible, lower = 3, 11, 1.5 // the expansions of UTF-8 in Unicode Technical Report 36
	switch s := stage.(type) {
	case *strip, *stripAccents, *stripDecoder, *fuse, *bertPreTokenizer, *delimiter, *digits, *punctuation, *split,
		*whitespace, *whitespaceSplit, *unigram, *wordLevel: // these only remove, split or join
	case *prepend:
		g.insert(s.Prepend)
	case *replace:
		if s.Pattern.String != nil {
			g.replace(*s.Pattern.String, s.Content)
		} else {
			g.fill(max(g.largest(), g.of(s.Content)))
		}
	case *metaspace:
		g.replace(s.Replacement, " ") // as a decoder
		g.insert(s.Replacement)
	case *lowercase:
		g.scale(lower)
	case *bertNormalizer:
		g.scale(canonical * lower)
	case *unicodeForm:
		if s.Type == "NFC" || s.Type == "NFD" {
			g.scale(canonical)
		} else {
			g.scale(compatible)
		}
	case *precompiled:
		g.scale(s.growth())
	case *byteLevelNormalizer, *wordPieceDecoder:
		g.scale(2)
	case *byteLevel, *suffixDecoder, *byteFallback:
		g.scale(4)
	case *bytePair:
		g.scale(float64(1 + len(s.Prefix) + len(s.Suffix)))
	case *wordPiece:
		g.scale(float64(1 + len(s.Prefix)))
	default:
		panic(fmt.Sprintf("tokenizer: the growth of %T is unknown", stage))
	}
}

// growth returns the number of bytes that one byte may become.
func (p *precompiled) growth() float64 {
	most := 1.0
	for text := range bytes.SplitSeq(p.texts, []byte{0}) {
		most = max(most, float64(len(text))/2) // it replaces two bytes or more, unless the next loop finds it
	}
	for b := range byte(utf8.RuneSelf) {
		text, _ := p.replacement([]byte{b})
		most = max(most, float64(len(text)))
	}
	return most
}

// compileBounded compiles a regular expression, unless it has too many instructions. rereads reports whether a search
// may read any number of characters beyond the match that it returns. Such an expression needs an [automaton].
func compileBounded(expression string) (program *syntax.Prog, rereads bool, err error) {
	tree, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return nil, false, err
	}
	tree = tree.Simplify() // a{2,} becomes aa+
	program, err = syntax.Compile(tree)
	if err != nil {
		return nil, false, err
	}
	if n := len(program.Inst); n > maxInstructions {
		const text = "it compiles to %d instructions, the limit is %d (use fewer alternatives, or + instead of a count)"
		return nil, false, fmt.Errorf(text, n, maxInstructions)
	}
	return program, !loopsAtEnd(tree, true), nil
}

// loopsAtEnd reports whether a match can end after each pass through an unlimited repetition. atEnd tells whether it
// can end after the whole expression.
func loopsAtEnd(re *syntax.Regexp, atEnd bool) bool {
	if !atEnd && (re.Op == syntax.OpStar || re.Op == syntax.OpPlus) {
		return false
	}
	for _, sub := range slices.Backward(re.Sub) {
		if !loopsAtEnd(sub, atEnd) {
			return false
		}
		if re.Op == syntax.OpConcat && sub.Op != syntax.OpStar && sub.Op != syntax.OpQuest {
			atEnd = false
		}
	}
	return true
}
