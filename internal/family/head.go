package family

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/nn"
)

// timmType stands for the model_type of timm's models, whose config.json has none.
const timmType = "timm"

// readHead reads the settings that all configurations share, and returns the head that the model was published with. A head that dlnode
// doesn't have, such as that of a masked language model, counts as none. So does a tagger if another head is wanted, and the reverse.
func (n *network) readHead(c *settings, wanted Head) Head {
	n.Loss = recipe.Loss(recipe.Classes)
	if n.Type == timmType {
		n.Outputs, n.Labels = c.between("num_classes", 0, 0, maxSize), get[[]string](c, "label_names", nil)
		if n.Labels != nil && len(n.Labels) != n.Outputs {
			c.reject("label_names", "%d names", n.Outputs)
		}
		if n.Outputs == 0 {
			return Embedding
		}
		return Classifier
	}
	c.harmless(metadata...)
	c.only("pruned_heads", struct{}{})
	n.edits["torch_dtype"], n.edits["dtype"], n.edits["_name_or_path"] = nil, "float32", nil
	architecture := strings.Join(get[[]string](c, "architectures", nil), " ")
	if strings.HasSuffix(architecture, "ForTokenClassification") && cmp.Or(wanted, Tagger) == Tagger {
		n.readLabels(c)
		return Tagger
	}
	if wanted == Tagger || !strings.HasSuffix(architecture, "ForSequenceClassification") && !strings.HasSuffix(architecture, "ForImageClassification") {
		return Embedding
	}
	n.readLabels(c)
	return Classifier
}

// problemType returns the problem_type of transformers for a task.
func problemType(k recipe.Kind) string { return recipe.HeadOf(recipe.Loss(k)).ProblemType }

// The activations of a cross-encoder of sentence-transformers, and the key that held them before its version 4.
const (
	identityModule   = "torch.nn.modules.linear.Identity"
	sigmoidModule    = "torch.nn.modules.activation.Sigmoid"
	oldActivationKey = "sbert_ce_default_activation_function"
)

// metadata lists the keys that any config.json of transformers may have, and that change no output of a forward pass in float32.
var metadata = strings.Fields(`transformers_version transformers.js_config torch_dtype dtype name_or_path finetuning_task task_specific_params
	id2label label2id num_labels problem_type initializer_range use_cache gradient_checkpointing chunk_size_feed_forward return_dict
	output_past output_attentions output_hidden_states torchscript use_bfloat16 tf_legacy_loss attn_implementation
	bos_token_id eos_token_id eos_token_ids pad_token_id sep_token_id`)

// readLabels reads the labels and the loss of a classifier of transformers. By default it has two outputs.
func (m *Model) readLabels(c *settings) {
	names := get[map[string]string](c, "id2label", nil)
	if m.Outputs = len(names); m.Outputs == 0 {
		m.Outputs = c.size("num_labels", 2)
	}
	for id := range len(names) {
		name, ok := names[strconv.Itoa(id)]
		m.Labels = append(m.Labels, name)
		if !ok {
			c.reject("id2label", "the ids from 0 to %d", len(names)-1)
		}
	}
	classes, labels, regression := problemType(recipe.Classes), problemType(recipe.Labels), problemType(recipe.Regression)
	problem := c.oneOf("problem_type", classes, labels, regression, classes)
	crossEncoder := c.section("sentence_transformers")
	crossEncoder.harmless("version")
	score := crossEncoder.oneOf("activation_fn", c.oneOf(oldActivationKey, identityModule, identityModule, sigmoidModule), identityModule, sigmoidModule)
	switch {
	case problem == labels || score == sigmoidModule:
		m.Loss = recipe.Loss(recipe.Labels)
	case problem == regression || m.Outputs == 1:
		m.Loss = recipe.Loss(recipe.Regression)
	}
}

// nameOutputs gives the preprocessing the labels of the published classifier, if it has classes.
func (m *Model) nameOutputs() {
	switch task := recipe.OfLoss(m.Loss); {
	case !m.Head.classifies() || m.Preprocessing == nil || len(m.Labels) < 2 || task == recipe.Regression:
	case task == recipe.Labels && m.Preprocessing.Preprocess.Text != nil:
		m.Preprocessing.Preprocess.Target = &dataset.Column{Name: "labels", Names: m.Labels, Scale: 1, Read: &column.Reading{Separator: ","}}
	default:
		m.Preprocessing.ClassNames = m.Labels
	}
}

// KnowsNames reports whether each of some classes is a different label of the published classifier. Case and whitespace are ignored.
func (o *Origin) KnowsNames(classes []string) bool {
	labels, found := match.NewClasses(o.Labels, 0), map[int]bool{}
	for _, class := range classes {
		found[labels.Find(class)] = true
	}
	return len(classes) > 0 && len(found) == len(classes) && !found[-1]
}

// KnowsIDs reports whether some labels are 0, 1 and so on, one for each output of the published classifier. transformers takes such
// labels for the IDs of the outputs.
func (o *Origin) KnowsIDs(labels []string) bool {
	return o.Outputs > 1 && slices.Equal(labels, match.NewClasses(nil, o.Outputs).Names)
}

// AdoptIDs names the outputs of the published classifier by their IDs if those are the labels of some data, so that [Origin.Plan] keeps it.
func (o *Origin) AdoptIDs(net *nn.Model, data *dataset.Preprocessing) {
	if labels := outputLabels(data); o.KnowsIDs(labels) && net.OutputLen() == o.Outputs {
		o.Labels = labels
	}
}

// DescribeHead describes the outputs of the published classifier.
func (o *Origin) DescribeHead() string { return describeOutputs(o.Outputs, o.Labels) }

// headDense appends a dense layer between the backbone and the output layer of a classifier. published is its name in the files,
// which may lack it.
func (n *network) headDense(published, name string, units int, activation string) {
	d := nn.NewDense(units, activation)
	d.Name = name
	n.add(d)
	n.HeadLayers = append(n.HeadLayers, name)
	n.linear(published, name)
	for i := len(n.Tensors) - 2; i < len(n.Tensors); i++ {
		n.Tensors[i].Head = true
	}
}

// classifier appends the output layer of a classifier. published is its name in the files, such as "fc".
func (n *network) classifier(published string) {
	n.addDropout()
	n.headDense(published, OutputLayer, max(1, n.Outputs), recipe.HeadOf(n.Loss).Activation)
}
