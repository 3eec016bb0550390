package family

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/hub"
)

// Companions are the patterns of the published files that stay true after fine-tuning, and that a run does not store: the licenses, and
// the other forms of the tokenizer. llama.cpp, for example, reads the scores of SentencePiece from tokenizer.model. The model card and
// the weights in other formats describe the model before fine-tuning.
var Companions = strings.Fields(`LICENSE* LICENCE* NOTICE* USE_POLICY* tokenizer.model sentencepiece.bpe.model spiece.model
	vocab.txt vocab.json merges.txt added_tokens.json special_tokens_map.json processor_config.json`)

// base is what an export takes from the directory of the published model.
type base struct {
	dir   string      // absolute; "" for a model on the Hub
	info  fs.FileInfo // of the directory that was read, which may be in a cache
	dtype string
	files map[string][]byte

	replaced bool // the directory holds another model by now
}

// ReadBase reads the [Companions] and the dtype of the published model that the run started from. They are no part of the run, because
// they change no result, and the caches of its nodes may differ in them. After an error, an export lacks only what could not be read.
func (r *Run) ReadBase(ctx context.Context, published *hub.Model) error {
	r.base.info, _ = os.Stat(published.Dir) // describe reports a directory that cannot be read
	d := openDirectory(published.Dir)
	m, err := describe(d, Options{Head: r.Head})
	if err != nil {
		return err
	}
	ours, theirs := r.Preprocessing.Preprocess, m.Preprocessing.Preprocess
	otherContent := r.Digest != "" && published.KnownDigest != "" && published.KnownDigest != r.Digest
	if r.base.replaced = otherContent || m.Type != r.Type || !sameVocabulary(ours, theirs); r.base.replaced {
		return errors.New(published.Name + " has changed since the run began")
	}
	names, err := published.Files(ctx, Companions...)
	r.base.dtype, r.base.files = dtypeOf(d.config), map[string][]byte{}
	for _, name := range names {
		if content := d.read(name); content != nil {
			r.base.files[name] = content
		}
	}
	if w := ours.Windows; w != nil && w.Model != nil && !maps.Equal(w.Model.Tokens, theirs.Windows.Model.Tokens) {
		delete(r.base.files, specialTokensFile) // the job has chosen other special tokens
	}
	var failed error
	if published.IsLocal() {
		r.base.dir, failed = filepath.Abs(published.Dir)
	}
	return cmp.Or(err, failed, d.failed())
}

// sameVocabulary reports whether two preprocessings have the same tokens under the same ids, or both have no tokenizer.
func sameVocabulary(a, b *dataset.Preprocess) bool {
	tokens := func(p *dataset.Preprocess) (all []string) {
		for id, t := 0, TokenizerOf(p); t != nil && id < t.Size(); id++ {
			token, _ := t.Token(int32(id))
			all = append(all, token)
		}
		return all
	}
	return slices.Equal(tokens(a), tokens(b))
}
