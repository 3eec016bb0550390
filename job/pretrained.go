package job

import (
	"encoding/json"
	"errors"
	"math"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/nn"
)

// Pretrained names a published model to fine-tune. The model provides the layers, the initial weights and the preprocessing of the data,
// so the job sets neither "model" nor "weights". A run stores all three when it starts, and does not read the model again.
type Pretrained struct {
	// A model on the Hugging Face Hub, as OWNER/NAME or OWNER/NAME@REVISION, or a directory in the same format. A GGUF model is a file,
	// ollama:NAME or OWNER/NAME:TYPE.
	From string `yaml:"from" json:"-"`
	// The head of an encoder or an image model. By default, the run trains the classifier that transformers or timm has for the model.
	// With "embedding", it trains a dense layer on the model's embeddings, and an export contains the embedding model, with that layer beside it.
	// With "tagger", the default for tagged data, it classifies each token.
	Head string `yaml:"head,omitempty"`
	// The rate of the model's dropout layers, in [0, 1). The rates in the model's configuration are not used. For the adapters
	// alone, use lora.dropout.
	Dropout float64 `yaml:"dropout,omitempty"`
	// The factor of the L2 penalty Σw² on the kernel of the output layer, at least 0. With 1/(2·C·samples), a head on a frozen backbone
	// converges to the logistic regression that scikit-learn fits for a given C.
	HeadL2 float64 `yaml:"head_l2,later,omitempty"`
	// The model's settings and the names of its tensors, which an export needs. The run sets this field when it starts.
	Origin string `yaml:"origin,omitempty"`
}

// NeedsExpansion reports whether the job names a published model, and does not have its layers yet. Opening the job's data adds them.
func (m *Maths) NeedsExpansion() bool { return m.Pretrained != nil && m.Pretrained.Origin == "" }

// Name returns the name under which a run records the model: From, the name in an address on the Hub, or the last element of an absolute
// or a longer path.
func (p *Pretrained) Name() string {
	name := filepath.ToSlash(filepath.Clean(urls.HubName(p.From)))
	if strings.Count(strings.Split(name, "@")[0], "/") == 1 && name[0] != '.' && name[0] != '/' && !filepath.IsAbs(name) {
		return name
	}
	return filepath.Base(p.From)
}

// ExpandedAs returns m with the layers and the origin of another job, given in canonical form, if that job was expanded from the
// pretrained section of m. Otherwise it returns m. A run therefore resumes without reading its published model again.
func (m Maths) ExpandedAs(canonical []byte) Maths {
	if m.Pretrained == nil {
		return m
	}
	other, err := Restore(canonical)
	if err != nil || other.Pretrained == nil {
		return m
	}
	var origin struct {
		Name  string
		Image *picture.Steps
	}
	own := *m.Pretrained
	if json.Unmarshal([]byte(other.Pretrained.Origin), &origin) != nil || origin.Name != own.Name() ||
		own.Head != other.Pretrained.Head || own.Dropout != other.Pretrained.Dropout {
		return m
	}
	if spec, ok := m.Data.(dataset.Spec); ok && origin.Image != nil {
		if spec, err = dataset.WithImageSteps(spec, *origin.Image); err != nil {
			return m
		}
		m.Data = spec
	}
	own.Origin = other.Pretrained.Origin
	m.Pretrained, m.Model, m.Weights = &own, other.Model, other.Weights
	return m
}

// lora returns the LoRA section, with the defaults of a published model: the dense layers of its classifier stay trainable, and its
// family may choose the layers to adapt.
func (m *Maths) lora() *nn.Lora {
	if m.Lora == nil || m.Pretrained == nil {
		return m.Lora
	}
	var origin struct{ Lora nn.Lora }
	_ = json.Unmarshal([]byte(m.Pretrained.Origin), &origin) // then it has no defaults
	lora := *m.Lora
	lora.Layers, lora.Trainable = peftLayers(lora.Layers, m.Pretrained.Origin, false), peftLayers(lora.Trainable, m.Pretrained.Origin, true)
	if len(lora.Layers) == 0 {
		lora.Layers = origin.Lora.Layers
	}
	if len(lora.Trainable) == 0 {
		lora.Trainable = origin.Lora.Trainable
	}
	return &lora
}

// pretrained checks the section, and the fields that it replaces.
func (c *checker) pretrained(j *Job) {
	p := j.Pretrained
	c.check("pretrained",
		field.Check(p.Head == "" || p.Head == "classifier" || p.Head == "embedding" || p.Head == "tagger", "head", p.Head, "classifier, embedding or tagger"),
		field.Check(p.Dropout >= 0 && p.Dropout < 1, "dropout", p.Dropout, "at least 0 and less than 1"),
		field.Check(p.HeadL2 >= 0 && p.HeadL2 <= math.MaxFloat32, "head_l2", p.HeadL2, "at least 0"))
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
