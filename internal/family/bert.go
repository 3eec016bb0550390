package family

import (
	"fmt"

	"github.com/dlnode/dlnode/nn"
)

func init() { register("bert", bert) }

// bert describes BERT (Devlin et al. 2019) and the models with its architecture, such as MiniLM and E5.
func bert(d *directory, n *network) {
	base := n.base("bert.")
	bertBackbone(d, n, base, 0)
	n.encoderHead("Bert", base+"pooler.dense", "tanh", "classifier")
}

// encoderHead adds the layers after an encoder: its pooling, a tagger, or a classifier of the first token with one hidden layer. class begins the
// names of its classes in transformers, and hidden and output name the published modules.
func (n *network) encoderHead(class, hidden, activation, output string) {
	if n.Head == Embedding {
		n.exportAs(class + "Model")
		n.unused("pooler.dense.weight", "pooler.dense.bias")
		n.pool()
		return
	}
	if n.Head == Tagger {
		n.exportAs(class + "ForTokenClassification")
		n.ignore("pooler.dense.weight", "pooler.dense.bias")
		n.classifier("classifier")
		return
	}
	n.exportAs(class + "ForSequenceClassification")
	n.add(nn.NewTokenPooling("first"))
	n.headDense(hidden, "pooler", n.Width, activation)
	n.classifier(output)
}

// bertBackbone adds the embeddings and the blocks of BERT or RoBERTa. offset is the number of position embeddings that no token uses.
func bertBackbone(d *directory, n *network, base string, offset int) {
	c := d.config
	c.harmless("hidden_dropout_prob", "attention_probs_dropout_prob", "classifier_dropout", "tie_word_embeddings", "directionality",
		"pooler_fc_size", "pooler_num_attention_heads", "pooler_num_fc_layers", "pooler_size_per_head", "pooler_type")
	c.only("position_embedding_type", "absolute")
	c.only("is_decoder", false)
	c.only("add_cross_attention", false)
	n.encoder(d, encoder{
		vocabulary: c.size("vocab_size", 0), width: c.size("hidden_size", 768), segments: c.size("type_vocab_size", 2),
		positions: c.between("max_position_embeddings", 512, offset+1, maxSize), offset: offset,
		blocks: c.count("num_hidden_layers", 12), heads: "num_attention_heads", intermediate: c.size("intermediate_size", 3072),
		activation: c.activation("hidden_act", "gelu"), epsilon: get(c, "layer_norm_eps", 1e-12),
		base: base, block: "encoder.layer.%d.",
		query: "attention.self.query", key: "attention.self.key", value: "attention.self.value", output: "attention.output.dense",
		attentionNorm: "attention.output.LayerNorm", up: "intermediate.dense", down: "output.dense", outputNorm: "output.LayerNorm",
	})
}

// encoder describes a post-norm transformer encoder with learned position embeddings.
type encoder struct {
	vocabulary, width, segments, positions, offset int
	blocks, intermediate                           int
	heads                                          string // the key of their number
	activation                                     string
	epsilon                                        float64

	// The published names: the prefix of all tensors, the format of a block's prefix, and the modules in a block.
	base, block                                                    string
	query, key, value, output, attentionNorm, up, down, outputNorm string
}

// encoderEmbeddings adds the text input and the layers before the blocks of an encoder. It returns the name of the last one.
func (n *network) encoderEmbeddings(d *directory, e encoder) string {
	n.Length, n.Width, n.norms = e.positions-e.offset, e.width, norms{epsilon: e.epsilon, bias: true}
	tokens := nn.NewTokenAndPositionEmbedding(e.vocabulary, n.Length, e.width)
	tokens.Name, tokens.NumSegments, tokens.PositionOffset = "embeddings", e.segments, e.offset
	tokens.MaskZero, tokens.PaddingID = true, n.textInput(d, e.vocabulary, e.segments)
	n.add(tokens)
	n.ignore("embeddings.position_ids", "embeddings.token_type_ids")
	n.tensor(e.base+"embeddings.word_embeddings.weight", nil, "embeddings/token_embedding/embeddings")
	n.tensor(e.base+"embeddings.position_embeddings.weight", nil, "embeddings/position_embedding/embeddings")
	if e.segments > 0 {
		n.tensor(e.base+"embeddings.token_type_embeddings.weight", nil, "embeddings/token_embedding/segment_embeddings")
	}
	n.addNorm(e.base+"embeddings.LayerNorm", "embeddings_norm")
	n.addDropout()
	if n.dropout > 0 {
		return "dropout" // the default name
	}
	return "embeddings_norm"
}

// encoder adds the text input, the embeddings and the blocks of an encoder.
func (n *network) encoder(d *directory, e encoder) {
	n.encoderEmbeddings(d, e)
	for i := range e.blocks {
		b := nn.NewTransformerEncoder(e.intermediate, d.config.heads(e.heads, e.width))
		b.Name, b.Activation, b.LayerNormEpsilon, b.Dropout = blockName(i), e.activation, e.epsilon, n.dropout
		n.add(b)
		theirs := e.base + fmt.Sprintf(e.block, i)
		n.linear(theirs+e.query, b.Name+"/self_attention_layer/query")
		n.linear(theirs+e.key, b.Name+"/self_attention_layer/key")
		n.linear(theirs+e.value, b.Name+"/self_attention_layer/value")
		n.linear(theirs+e.output, b.Name+"/self_attention_layer/attention_output")
		n.norm(theirs+e.attentionNorm, b.Name+"/self_attention_layer_norm")
		n.linear(theirs+e.up, b.Name+"/feedforward_intermediate_dense")
		n.linear(theirs+e.down, b.Name+"/feedforward_output_dense")
		n.norm(theirs+e.outputNorm, b.Name+"/feedforward_layer_norm")
	}
}
