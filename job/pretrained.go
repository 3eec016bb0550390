package job

import (
	"errors"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Pretrained names a published model to fine-tune. The model provides the layers, the initial weights and the preprocessing of the data,
// so the job sets neither "model" nor "weights". A run stores all three when it starts, and does not read the model again.
type Pretrained struct {
	// A model on the Hugging Face Hub, as OWNER/NAME or OWNER/NAME@REVISION, or a directory in the same format.
	From string `yaml:"from" json:"-"`
	// The head of an encoder or an image model. By default, the run trains the classifier that transformers or timm has for the model.
	// With "embedding", it trains a dense layer on the model's embeddings, and an export contains the embedding model without that layer.
	Head string `yaml:"head,omitempty"`
	// The rate of the model's dropout layers, in [0, 1). The rates in the model's configuration are not used.
	Dropout float64 `yaml:"dropout,omitempty"`
	// The model's settings and the names of its tensors, which an export needs. The run sets this field when it starts.
	Origin string `yaml:"origin,omitempty"`
}

// NeedsExpansion reports whether the job names a published model, and does not have its layers yet. Opening the job's data adds them.
func (m *Maths) NeedsExpansion() bool { return m.Pretrained != nil && m.Pretrained.Origin == "" }

// pretrained checks the section, and the fields that it replaces.
func (c *checker) pretrained(j *Job) {
	p := j.Pretrained
	c.check("pretrained",
		field.Check(p.Head == "" || p.Head == "classifier" || p.Head == "embedding", "head", p.Head, "classifier or embedding"),
		field.Check(p.Dropout >= 0 && p.Dropout < 1, "dropout", p.Dropout, "at least 0 and less than 1"))
	if !j.NeedsExpansion() {
		return
	}
	c.check("pretrained", field.Given("from", p.From, "the name of a model on the hub, or a directory"))
	for name, set := range map[string]bool{"model": j.Model != nil, "weights": j.Weights != nil, "outputs": j.Outputs != nil} {
		if set {
			err := errors.New("cannot be combined with pretrained, which provides the layers and their weights")
			c.add(name, err.Error(), err)
		}
	}
}
