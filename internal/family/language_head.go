package family

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/nn"
)

// languageHead adds the input of a language model, and the layers that turn its hidden states into the probabilities of the next
// token. A tied head uses the table of the layer named "embeddings".
func (n *network) languageHead(d *directory, vocabulary int, tied bool) {
	const name = "lm_head"
	n.languageInput(d, vocabulary)
	if tied {
		n.tied = name + ".weight"
		n.add(&nn.Shared{Layer: "embeddings", Reverse: true, Place: nn.Place{Name: name}}, nn.NewActivation("softmax"))
		return
	}
	head := nn.NewDense(vocabulary, "softmax")
	head.Name, head.UseBias = name, false
	n.add(head)
	n.tensor(name+".weight", linearAxes, name+"/kernel")
}

// languageInput sets the preprocessing of a language model for n.Length tokens: its tokenizer, chat template and generation settings.
func (n *network) languageInput(d *directory, vocabulary int) {
	if d.path == "" {
		return
	}
	d.read(templateFile) // both must be present or known to be absent
	d.read("generation_config.json")
	text, err := dataset.OpenWindows(d.path, n.Length)
	if err != nil {
		d.errs = append(d.errs, err) // it names the file
		return
	}
	if text.Tokenizer.Size() > vocabulary {
		text.Model.Embeddings = vocabulary
	}
	n.Preprocessing = &dataset.Preprocessing{Input: []int{n.Length}, Sequence: true, Preprocess: &dataset.Preprocess{Windows: text}}
}

// checkTied returns an error if the output projection of a file is not a copy of its embeddings. Version 4 of transformers then uses the
// embeddings, and version 5 the projection, so the file does not tell which model is meant.
func checkTied(f tensorFile, table, head weights.Tensor) error {
	x, err := f.Read(table)
	if err != nil {
		return err
	}
	if sum := sha256.Sum256(pages.BytesOf(x)); slices.Equal(table.Shape, head.Shape) {
		if err := f.ReadInto(x, head); err != nil || sha256.Sum256(pages.BytesOf(x)) == sum {
			return err
		}
	}
	return fmt.Errorf("%s differs from %s, although %s ties them (to use both, as transformers 5 does, set tie_word_embeddings to false)", head.Name, table.Name, ConfigFile)
}
