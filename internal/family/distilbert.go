package family

func init() { register("distilbert", distilBERT) }

// distilBERT describes DistilBERT (Sanh et al. 2019): BERT without segments, under other names.
func distilBERT(d *directory, n *network) {
	c := d.config
	c.harmless("dropout", "attention_dropout", "qa_dropout", "seq_classif_dropout", "tie_weights_", "tie_word_embeddings")
	c.harmless("sinusoidal_pos_embds") // it selects the initial values of a table that the files hold
	n.encoder(d, encoder{
		vocabulary: c.size("vocab_size", 0), width: c.size("dim", 768), positions: c.size("max_position_embeddings", 512),
		blocks: c.count("n_layers", 6), heads: "n_heads", intermediate: c.size("hidden_dim", 3072),
		activation: c.activation("activation", "gelu"), epsilon: 1e-12,
		base: n.base("distilbert."), block: "transformer.layer.%d.",
		query: "attention.q_lin", key: "attention.k_lin", value: "attention.v_lin", output: "attention.out_lin",
		attentionNorm: "sa_layer_norm", up: "ffn.lin1", down: "ffn.lin2", outputNorm: "output_layer_norm",
	})
	n.encoderHead("DistilBert", "pre_classifier", "relu", "classifier")
}
