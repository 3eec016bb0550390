package tokenizer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// MaxFile is the maximum size of a tokenizer file, in bytes. Published files are up to 40 MB.
const MaxFile = 256 << 20

// file is a tokenizer.json.
type file struct {
	Version       string        `json:"version"`
	Truncation    *truncation   `json:"truncation"`
	Padding       *padding      `json:"padding"`
	AddedTokens   []*addedToken `json:"added_tokens"`
	Normalizer    normalizer    `json:"normalizer"`
	PreTokenizer  preTokenizer  `json:"pre_tokenizer"`
	PostProcessor postProcessor `json:"post_processor"`
	Decoder       decoder       `json:"decoder"`
	Model         model         `json:"model"`
}

// truncation is the truncation section of a tokenizer.json.
type truncation struct {
	Direction string `json:"direction"` // the side that is truncated: "Left" or "Right"
	MaxLength int    `json:"max_length"`
	Strategy  string `json:"strategy"` // for pairs of texts
	Stride    int    `json:"stride"`   // overlap of the overflowing pieces that Hugging Face also returns
}

// padding is the padding section of a tokenizer.json.
type padding struct {
	Strategy  json.RawMessage `json:"strategy"`
	Direction string          `json:"direction"`
	Multiple  *int            `json:"pad_to_multiple_of"`
	ID        int32           `json:"pad_id"`
	TypeID    int             `json:"pad_type_id"`
	Token     string          `json:"pad_token"`
}

// Parse parses a Hugging Face tokenizer.json or a BERT vocab.txt.
func Parse(content []byte) (*Tokenizer, error) {
	t, err := parse(content)
	if err != nil {
		return nil, fmt.Errorf("tokenizer: %w", err)
	}
	return t, nil
}

func parse(content []byte) (*Tokenizer, error) {
	if len(content) > MaxFile {
		return nil, tooLong(int64(len(content)))
	}
	if !bytes.HasPrefix(bytes.TrimLeft(content, " \t\r\n"), []byte("{")) {
		return parseVocabulary(content)
	}
	if err := checkDepth(content); err != nil {
		return nil, err
	}
	var raw struct { // the components shadow those of the file
		file
		Normalizer    json.RawMessage `json:"normalizer"`
		PreTokenizer  json.RawMessage `json:"pre_tokenizer"`
		PostProcessor json.RawMessage `json:"post_processor"`
		Decoder       json.RawMessage `json:"decoder"`
		Model         json.RawMessage `json:"model"`
	}
	if err := files.DecodeJSON(content, &raw, files.TypedValue); err != nil {
		return nil, err
	}
	if raw.Version != "1.0" {
		return nil, fmt.Errorf("version: %q (want 1.0)", raw.Version)
	}
	if raw.Truncation != nil && raw.Truncation.Direction == "" {
		raw.Truncation.Direction = "Right" // old files have none
	}
	f := raw.file
	var errs [5]error
	f.Normalizer, errs[0] = normalizers.decode("normalizer", raw.Normalizer)
	f.PreTokenizer, errs[1] = preTokenizers.decode("pre_tokenizer", raw.PreTokenizer)
	f.PostProcessor, errs[2] = postProcessors.decode("post_processor", raw.PostProcessor)
	f.Decoder, errs[3] = decoders.decode("decoder", raw.Decoder)
	f.Model, errs[4] = decodeModel(raw.Model)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	return newTokenizer(f)
}

// newTokenizer prepares a file for use.
func newTokenizer(f file) (t *Tokenizer, err error) {
	if err := f.checkLimits(); err != nil {
		return nil, err
	}
	t = &Tokenizer{file: f, special: map[int32]bool{}, changed: map[int32]string{}}
	v := f.Model.words()
	if t.tokens, err = v.tokens(); err != nil {
		return nil, fmt.Errorf("model: %w", err)
	}
	t.ids = v
	if err := t.addTokens(v); err != nil {
		return nil, err
	}
	t.stages = stagesOf(f.PreTokenizer)
	if n := len(t.stages); n > 0 {
		if _, t.bytesAsRunes = t.stages[n-1].(*bytesToRunes); t.bytesAsRunes {
			t.stages = t.stages[:n-1] // scratch.piece does it, on cache misses only
		}
	}
	if f.PostProcessor != nil {
		t.before, t.after = f.PostProcessor.around()
	}
	if len(t.before)+len(t.after) > maxAffixes {
		return nil, fmt.Errorf("post_processor: %w", errAffixes)
	}
	for _, id := range slices.Concat(t.before, t.after) {
		if _, ok := t.Token(id); !ok {
			return nil, fmt.Errorf("post_processor: no token has the id %d", id)
		}
	}
	t.scratch = &sync.Pool{New: func() any { return newScratch(t) }}
	t.written = sync.OnceValues(func() ([]byte, error) { return encoded(t.file) })
	return t, nil
}

// addTokens prepares the added tokens.
func (t *Tokenizer) addTokens(v vocabulary) error {
	added, err := numbered(t.file.AddedTokens, v)
	if err != nil {
		return err
	}
	t.file.AddedTokens = added
	var raw, normalized, special []*addedToken
	var long, longNormalized longTokens
	for _, a := range added {
		if err := long.add("added_tokens", len(a.Content)); err != nil {
			return err
		}
		if err := t.prepareAdded(a, &longNormalized); err != nil {
			return err
		}
		for int(a.ID) >= len(t.tokens) {
			t.tokens = append(t.tokens, "")
		}
		t.tokens[a.ID] = a.Content
		if a.Special {
			t.special[a.ID] = true
			special = append(special, a)
		}
		if a.Normalized {
			normalized = append(normalized, a)
		} else {
			raw = append(raw, a)
		}
	}
	if len(t.tokens) > len(v) {
		t.ids = make(map[string]int32, len(t.tokens))
		for id, token := range t.tokens {
			if token != "" {
				t.ids[token] = int32(id)
			}
		}
	}
	t.spelled = newAddedTokens(special, func(a *addedToken) string { return a.Content })
	t.raw = newAddedTokens(raw, func(a *addedToken) string { return a.Content })
	t.normalized = newAddedTokens(normalized, func(a *addedToken) string {
		if text, ok := t.changed[a.ID]; ok {
			return text
		}
		return a.Content
	})
	return nil
}

// prepareAdded records what the normalizer makes of an added token, and counts that text in long.
func (t *Tokenizer) prepareAdded(a *addedToken, long *longTokens) error {
	if !a.Normalized || t.file.Normalizer == nil {
		return nil
	}
	text := string(t.file.Normalizer.normalize(nil, []byte(a.Content)))
	if text != a.Content {
		t.changed[a.ID] = text
	}
	return long.add("added_tokens, after the normalizer", len(text))
}

// MarshalJSON returns the tokenizer.json. Equal tokenizers are encoded identically.
func (t *Tokenizer) MarshalJSON() ([]byte, error) { return t.written() }

// UnmarshalJSON is [Parse].
func (t *Tokenizer) UnmarshalJSON(content []byte) error {
	parsed, err := Parse(content)
	if err != nil {
		return err
	}
	*t = *parsed
	return nil
}

// fileNames are the names of tokenizer files in a model directory.
var fileNames = []string{"tokenizer.json", "vocab.txt"}

// Open reads a tokenizer file, or the tokenizer in a model directory.
func Open(path string) (*Tokenizer, error) {
	content, err := read(path)
	if err != nil {
		return nil, fmt.Errorf("tokenizer: %w", err)
	}
	t, err := parse(content)
	if err != nil {
		return nil, fmt.Errorf("tokenizer: %s: %w", path, err)
	}
	return t, nil
}

func read(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil: // reading reports it
	case info.IsDir():
		for _, name := range fileNames {
			if content, err := files.Root(path).ReadFile(name, MaxFile); !os.IsNotExist(err) {
				return content, err
			}
		}
		return nil, fmt.Errorf("%s has neither %s nor %s", path, fileNames[0], fileNames[1])
	case info.Size() > MaxFile:
		return nil, fmt.Errorf("%s: %w", path, tooLong(info.Size()))
	}
	return files.ReadFile(path, MaxFile)
}

func tooLong(size int64) error { return fmt.Errorf("size is %d bytes, the limit is %d", size, MaxFile) }
