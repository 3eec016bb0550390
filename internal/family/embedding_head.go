package family

import (
	"fmt"
	"path"
	"path/filepath"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/nn"
)

// EmbeddingHeadFiles is the pattern of the files in which an export keeps the output layer of a run with head: embedding, as a Dense
// module of sentence-transformers. modules.json does not list that module, so the exported model still computes embeddings.
const EmbeddingHeadFiles = OutputLayer + "/*"

// denseModule returns the table of that module.
func denseModule() []Tensor {
	var n network
	n.headDense("linear", OutputLayer, 1, "linear")
	return n.Tensors
}

// addEmbeddingHead adds the module to an export.
func (r *Run) addEmbeddingHead(all contents) {
	kernel, _ := checkpoint.Find(r.Weights, OutputLayer+"/kernel")
	all[path.Join(OutputLayer, weightsFile)] = r.stream(denseModule(), func(Tensor) []checkpoint.Tensor { return r.Weights }, "float32")
	all[path.Join(OutputLayer, labelsFile)] = jsonFile(r.labels())
	all[path.Join(OutputLayer, ConfigFile)] = jsonFile(map[string]any{
		"in_features": kernel.Shape[0], "out_features": kernel.Shape[1], "bias": true, "activation_function": identityModule,
	})
}

// readEmbeddingHead reads the outputs and labels of the module in a model directory. It reports whether there is one.
func (m *Model) readEmbeddingHead(dir string) (bool, error) {
	for _, name := range []string{labelsFile, weightsFile} {
		if err := files.Root(dir).CheckFile(path.Join(OutputLayer, name)); err != nil {
			return false, err
		}
	}
	d := newDirectory(filepath.Join(dir, OutputLayer))
	c := d.settings(labelsFile)
	found := m.Outputs == 0 && c.has("id2label")
	if found {
		m.readLabels(c)
	}
	return found, d.failed()
}

// UseEmbeddingHead turns an embedding model into a classifier, if its directory has the module. The function load, which may have nothing
// to do, completes a [Model.Snapshot] with the module's weights.
func (m *Model) UseEmbeddingHead(dir string) (load func(*checkpoint.Snapshot) error, err error) {
	if found, err := m.readEmbeddingHead(dir); !found || m.Head != Embedding {
		return func(*checkpoint.Snapshot) error { return nil }, err
	}
	top := nn.NewDense(m.Outputs, recipe.HeadOf(m.Loss).Activation)
	top.Name, m.Head, m.Layers = OutputLayer, Classifier, append(m.Layers, top)
	m.nameOutputs()
	return func(snap *checkpoint.Snapshot) error {
		return withFile(filepath.Join(dir, OutputLayer, weightsFile), func(f tensorFile) error {
			rows := denseModule()
			for i, t := range rows {
				found, ok := f.Find(t.Name)
				rows[i].Shape = found.Shape
				if !ok {
					return fmt.Errorf("the tensor %s is missing", t.Name)
				}
			}
			return read(f, rows, snap.Model)
		})
	}, nil
}
