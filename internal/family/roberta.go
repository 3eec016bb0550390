package family

func init() {
	register("roberta", func(d *directory, n *network) { roberta(d, n, "Roberta") })
	register("xlm-roberta", func(d *directory, n *network) { roberta(d, n, "XLMRoberta") })
}

// roberta describes RoBERTa (Liu et al. 2019) and XLM-R (Conneau et al. 2020). class begins the names of their classes in transformers.
// They differ from BERT in their head, and in that positions are counted from pad_token_id + 1.
func roberta(d *directory, n *network, class string) {
	bertBackbone(d, n, n.base("roberta."), d.config.between("pad_token_id", 1, 0, maxSize/2)+1)
	n.robertaHead(class)
}

// robertaHead adds the layers after the encoder.
func (n *network) robertaHead(class string) {
	n.ignore("pooler.dense.weight", "pooler.dense.bias") // its classifier does not use them
	n.encoderHead(class, "classifier.dense", "tanh", "classifier.out_proj")
}
