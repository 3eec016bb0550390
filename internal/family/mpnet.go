package family

import (
	"fmt"

	"github.com/dlnode/dlnode/nn"
)

func init() { register("mpnet", mpnet) }

// mpnet describes MPNet (Song et al. 2020): RoBERTa with a relative position bias that all blocks share.
func mpnet(d *directory, n *network) {
	const offset = 2 // positions are counted from here, whatever pad_token_id is
	c := d.config
	c.harmless("hidden_dropout_prob", "attention_probs_dropout_prob", "tie_word_embeddings")
	c.only("relative_attention_num_buckets", 32) // transformers uses 32 in any case
	e := encoder{
		vocabulary: c.size("vocab_size", 30527), width: c.size("hidden_size", 768), base: n.base("mpnet."),
		positions: c.between("max_position_embeddings", 512, offset+1, maxSize), offset: offset, epsilon: c.number("layer_norm_eps", 1e-12, minEpsilon, 1),
	}
	heads, units, activation := c.heads("num_attention_heads", e.width), c.size("intermediate_size", 3072), c.activation("hidden_act", "gelu")
	dim, previous := e.width/heads, n.encoderEmbeddings(d, e)

	bias := nn.NewRelativePositionBias(heads)
	bias.Name = "position_bias"
	n.add(bias)
	n.tensor(e.base+"encoder.relative_attention_bias.weight", nil, "position_bias/embeddings")
	for i := range c.count("num_hidden_layers", 12) {
		b, x := n.block(blockName(i), fmt.Sprintf("%sencoder.layer.%d.", e.base, i), previous, bias.Name), blockInput
		q := b.projection(x, "query", "attention.attn.q", true, heads, dim)
		k := b.projection(x, "key", "attention.attn.k", true, heads, dim)
		v := b.projection(x, "value", "attention.attn.v", true, heads, dim)
		h := b.projection(b.attention(nn.DotProductAttention{}, q, k, v, secondInput), "attention_output", "attention.attn.o", true, n.Width)
		x = b.norm(b.residual(x, h), "self_attention_layer_norm", "attention.LayerNorm")

		h = b.dense(x, "feedforward_intermediate_dense", "intermediate.dense", true, units, activation)
		h = b.dense(h, "feedforward_output_dense", "output.dense", true, n.Width, "linear")
		b.norm(b.residual(x, h), "feedforward_layer_norm", "output.LayerNorm")
		previous = blockName(i)
	}
	n.robertaHead("MPNet")
}
