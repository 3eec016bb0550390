package family

import "github.com/dlnode/dlnode/nn"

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
	if n.Head == Embedding {
		n.exportAs(class + "Model")
		n.unused("pooler.dense.weight", "pooler.dense.bias")
		n.pool()
		return
	}
	n.exportAs(class + "ForSequenceClassification")
	n.ignore("pooler.dense.weight", "pooler.dense.bias")
	n.add(nn.NewTokenPooling("first"))
	n.headDense("classifier.dense", "pooler", n.Width, "tanh")
	n.classifier("classifier.out_proj")
}
