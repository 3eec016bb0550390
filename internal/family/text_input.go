package family

import (
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/dataset/tokenizer"
	"github.com/dlnode/dlnode/nn"
)

// textInput sets the preprocessing of a text encoder, and returns the id of the padding token.
func (n *network) textInput(d *directory, _ *nn.TokenAndPositionEmbedding) int {
	subwords, err := tokenizer.Open(d.path)
	if d.fail(err); err != nil {
		return 0
	}
	t := &text.Tokenizer{Options: text.Default()}
	t.Subwords, t.MaxLen, t.Padding, t.Truncating = subwords, n.Length, "post", "post"
	n.Preprocessing = &dataset.Preprocessing{Input: []int{n.Length}, Preprocess: &dataset.Preprocess{Text: t}}
	return t.PaddingID()
}

// pool appends the layers that turn the tokens' vectors into an embedding.
func (n *network) pool(*directory) { n.add(&nn.GlobalAveragePooling1D{}) }
