package family

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// MergedFile is present in a model directory that dlnode has made from an adapter or a run. It holds their path.
const MergedFile = "merged-from"

// ExpandFrom downloads the weights of the published model that a job names, and gives the job its layers, its weights file and its origin.
// It returns the model, whose preprocessing the job's data must have. [FitHead] completes the job.
func ExpandFrom(ctx context.Context, j *job.Job, published *hub.Model) (*Model, error) {
	p := *j.Pretrained
	head, embeds := Classifier, recipe.Embeds(recipe.OfLoss(j.Loss))
	if embeds {
		head = Embedding
	} else if recipe.OfJob(&j.Named().Maths) == recipe.Entities {
		head = Tagger
	}
	if head == Tagger && cmp.Or(Head(p.Head), head) != head {
		return nil, fmt.Errorf("tagged data needs a head for each token (remove head: %s)", p.Head)
	}
	m, err := Open(published.Dir, Options{Head: cmp.Or(Head(p.Head), head), Dropout: p.Dropout, Absent: published.Absent})
	if err != nil {
		return nil, err
	}
	if m.Head == Language && p.Head != "" {
		return nil, fmt.Errorf("%s is a causal language model, which keeps its own head (remove head: %s)", p.From, p.Head)
	}
	path, err := published.Weights(ctx)
	if err != nil {
		return nil, err
	}
	if err := m.matchBackbone(path); err != nil {
		return nil, err
	}
	if _, err := m.readEmbeddingHead(published.Dir); err != nil { // so that the run warns that it is dropped
		return nil, err
	}
	if embeds {
		if err := m.ForPairs(); err != nil {
			return nil, fmt.Errorf("%s: %w", p.From, err)
		}
	} else if m.Head == Embedding {
		top := nn.NewDense(1, "linear")
		top.Name = OutputLayer
		m.Layers, m.HeadLayers = append(m.Layers, top), []string{OutputLayer}
	}
	m.Lora = nn.Lora{Layers: m.LoraLayers, Trainable: m.HeadLayers}
	m.Name, m.Image = p.Name(), m.Preprocessing.Preprocess.Image
	if m.Image != nil && numerics.IgnoredTransparency.In(j.Numerics) {
		m.Image.Transparency = ""
	}
	m.Merged = published.GGUF == "" && newDirectory(published.Dir).read(MergedFile) != nil
	m.Local = published.IsLocal() && !hub.IsOllama(m.Name) && strings.Contains(m.Name, "/") && !numerics.UnmarkedLocalModels.In(j.Numerics)
	if !numerics.UnidentifiedBase.In(j.Numerics) {
		if m.Digest, err = published.Digest(ctx); err != nil {
			return nil, err
		}
	}
	if !numerics.LiteralGGUF.In(j.Numerics) {
		m.System = published.Modelfile.System
	}
	origin, err := json.Marshal(m.Origin)
	if err != nil {
		return nil, err
	}
	if spec, ok := j.Data.(dataset.Spec); ok && m.Image != nil {
		if spec, err = dataset.WithImageSteps(spec, *m.Image); err != nil {
			return nil, field.Within("data."+j.Data.Kind(), err)
		}
		j.Data = spec
	}
	p.Origin = string(origin)
	j.Pretrained, j.Model, j.Weights = &p, sections(m.Layers), &job.Weights{From: path}
	return m, nil
}

// FitHead returns an expanded job whose output layer fits its loss and its data. A job that was restored from a checkpoint keeps its
// number of outputs, so that data with other classes is rejected.
func FitHead(j *job.Job, data dataset.Info) *job.Job {
	last := len(j.Model) - 1
	published, ok := j.Model[last].(*nn.Dense)
	if !ok || published.Name != OutputLayer {
		return j
	}
	fitted, top := *j, *published
	top.Activation, top.KernelRegularizer.L2 = recipe.Outputs(&j.Maths, data, nil)[0].Head().Activation, j.Pretrained.HeadL2
	if j.Weights != nil && j.Weights.From != "" {
		top.Units = data.Target
		if data.Tagged() {
			top.Units = data.Classes
		} else if top.Activation == "softmax" {
			top.Units = max(data.Classes, data.Target)
		}
	}
	fitted.Model = append(slices.Clone(j.Model[:last]), &top)
	return &fitted
}
