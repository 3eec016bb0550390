// Package family translates between published models, in the directory format of the Hugging Face Hub, and dlnode's layers.
//
//	directory ── Open ──► Model: layers, preprocessing, table of tensors ── Snapshot ──► inference
//	                        │ ExpandFrom
//	                        ▼
//	                       job ── Load ──► training ──► checkpoint ── Export ──► directory, [GGUF]
//
// A family is one function in one file. It reads config.json, lists the layers, and lists in a table where the published files store
// each of their tensors. That table serves both directions. If no layer of package nn is the family's transformer block, the family
// composes it from primitive layers: see [block]. Every setting of a directory is applied, known to be harmless, or reported by name: see
// [settings].
//
// The families are used only when a run starts. An expanded job holds the layers and an [Origin], from which the model is exported, so a
// later change of a family changes no run that has begun.
package family

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/nn"
)

// Head says what the last layers of a model compute.
type Head string

// The heads.
const (
	Classifier Head = "classifier" // class probabilities or scores, from a dense layer named [OutputLayer]
	Tagger     Head = "tagger"     // the same for each token
	Embedding  Head = "embedding"  // one vector per sample
	Language   Head = "language"   // the probabilities of the next token
)

// classifies reports whether the head ends with [OutputLayer].
func (h Head) classifies() bool { return h == Classifier || h == Tagger }

// OutputLayer is the name of the last layer of a classifier.
const OutputLayer = "classifier"

// Options select the form of a model. The zero value selects the model as it was published.
type Options struct {
	Head    Head    // a language model has its own head, whatever is set here
	Dropout float64 // the rate of all dropout layers; the rates in config.json are not used

	// Absent, if set, is asked about each file that the directory lacks. It returns an error if the model may have that file.
	Absent func(name string) error
}

// Model is a published model in terms of dlnode's layers, without its weights.
type Model struct {
	Origin
	Layers        []nn.LayerSpec
	Preprocessing *dataset.Preprocessing // with the labels of a published classifier
	Length        int                    // maximum number of tokens; 0 for an image model
	Width         int                    // hidden size of a text model
	HeadLayers    []string               // the layers with weights that a classifier adds to the backbone
	LoraLayers    []string               // the default of lora.layers; nil for the query and value projections
	Projections   []string               // the linear layers of its blocks that nn.TransformerDecoder lacks
	Loss          string                 // the loss that matches the activation of the published head

	// An embedding is the model's output, divided by its L2 norm if Normalize is set, and then truncated to Dim values unless that is 0.
	Normalize bool
	Dim       int

	prompts     dataset.Prompts // see Prompts
	skipsPrompt bool            // the pooling leaves out the tokens of a prompt

	prefix  string   // of the backbone's tensors in a model with a head, such as "bert."; files may have it or not
	ignored []string // patterns of tensors that hold no weights
	tied    string   // the output projection, if it is the first tensor of the table again; files may have both

	gguf *architecture // nil unless it is a language model
}

// network is a model while a family describes it. The family may read Head, Labels, Outputs and dropout, which are set beforehand.
type network struct {
	Model
	dropout float64
	norms   norms
	pooling []string       // the modes of an encoder's pooling; none means the mean
	edits   map[string]any // the values that differ in the exported config.json; nil removes a key
}

// families maps each model_type to the function that describes its models. Errors are recorded in the directory.
var families = map[string]func(*directory, *network){}

// register adds a family. Each family's file calls it from init.
func register(modelType string, describe func(*directory, *network)) { families[modelType] = describe }

// Types returns the supported values of model_type.
func Types() []string { return slices.Sorted(maps.Keys(families)) }

// Open reads the settings in a model directory. The error lists all settings that can't be applied.
func Open(dir string, o Options) (*Model, error) { return describe(openDirectory(dir), o) }

// FromConfig is Open for the content of a config.json alone. The model has no preprocessing.
func FromConfig(config []byte, o Options) (*Model, error) {
	return describe(inMemory(string(config), ""), o)
}

func describe(d *directory, o Options) (*Model, error) {
	if err := d.failed(); err != nil {
		return nil, err
	}
	d.absent = o.Absent
	c, n := d.config, &network{dropout: o.Dropout, edits: map[string]any{}}
	if n.Type = get(c, "model_type", ""); n.Type == "" && c.has("architecture") {
		n.Type = timmType
	}
	family, ok := families[n.Type]
	if !ok {
		rejectFamily(c)
		return nil, d.failed()
	}
	rejectQuantized(c)
	own := n.readHead(c, o.Head)
	n.Head = cmp.Or(o.Head, own)
	family(d, n)
	if n.Head == Tagger && n.Length == 0 {
		c.reject("model_type", "a text encoder, since the job tags words")
	}
	if own == Classifier && n.Head == Language {
		c.reject("architectures", "a causal language model")
	}
	if n.Head == Language && n.Preprocessing != nil {
		n.checkCausalTokenizer(d)
		rejectDecoderEmbedding(d)
	}
	if n.Type != timmType {
		n.Unread = d.unread()
	}
	if err := d.check(); err != nil {
		return nil, err
	}
	n.nameOutputs()
	var err error
	if n.Files, err = d.files(n.edits); err != nil {
		return nil, fmt.Errorf("%s: %w", d.path, err)
	}
	return &n.Model, nil
}

// add appends layers to the model.
func (n *network) add(layers ...nn.LayerSpec) { n.Layers = append(n.Layers, layers...) }

// addDropout appends the dropout of the model, if it has any.
func (n *network) addDropout() {
	if n.dropout > 0 {
		n.add(nn.NewDropout(n.dropout))
	}
}

// base sets the prefix of the backbone's tensors, such as "bert.", and returns it if the model has a head. Without a head,
// transformers stores the tensors without the prefix.
func (n *network) base(prefix string) string {
	n.prefix = prefix
	if n.Head == Embedding {
		return ""
	}
	return prefix
}

// exportAs sets the class of transformers that loads the exported model, such as BertForSequenceClassification.
func (n *network) exportAs(architecture string) { n.edits["architectures"] = []string{architecture} }

// ignore lists tensors of the published files that hold no weights of their own. A pattern matches the end of a name.
func (n *network) ignore(suffixes ...string) { n.ignored = append(n.ignored, suffixes...) }

// activations maps the names of activation functions in transformers to those in dlnode.
var activations = map[string]string{
	"gelu": "gelu", "gelu_new": "gelu_tanh", "gelu_pytorch_tanh": "gelu_tanh", "relu": "relu", "silu": "swish", "swish": "swish", "tanh": "tanh",
}

// activation reads the name of an activation function.
func (s *settings) activation(key, fallback string) string {
	return activations[s.oneOf(key, fallback, slices.Sorted(maps.Keys(activations))...)]
}
