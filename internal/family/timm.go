package family

import (
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/nn"
)

func init() { register(timmType, timm) }

// timmResNets maps the supported values of architecture to their blocks.
var timmResNets = map[string]residualNetwork{
	"resnet18":  {depths: []int{2, 2, 2, 2}},
	"resnet34":  {depths: []int{3, 4, 6, 3}},
	"resnet26":  {depths: []int{2, 2, 2, 2}, bottleneck: true},
	"resnet50":  {depths: []int{3, 4, 6, 3}, bottleneck: true},
	"resnet101": {depths: []int{3, 4, 23, 3}, bottleneck: true},
	"resnet152": {depths: []int{3, 8, 36, 3}, bottleneck: true},
}

// timm describes the ResNets of timm, whose tensors have the names of torchvision.
func timm(d *directory, n *network) {
	c, args := d.config, d.config.section("model_args")
	c.harmless("num_features", "label_descriptions")
	c.only("global_pool", "avg")
	args.only("global_pool", "avg")
	args.only("in_chans", 3)
	args.only("num_classes", n.Outputs)
	n.timmInput(c.section("pretrained_cfg"))

	r := timmResNets[c.oneOf("architecture", "", slices.Sorted(maps.Keys(timmResNets))...)]
	r.depths, r.widths = args.stages("layers", "channels", r.depths, []int{64, 128, 256, 512})
	r.stem, r.modules = 64, timmModules
	if r.bottleneck {
		for i := range r.widths {
			r.widths[i] *= 4
		}
	}
	n.residualNetwork(r)
	if n.Head == Classifier {
		n.classifier("fc")
	} else { // so that timm expects no fc in an export
		n.edits["num_classes"], n.edits["label_names"], n.edits["label_descriptions"] = 0, nil, nil
	}
	if kept := get[map[string]any](c, "model_args", nil); kept != nil {
		delete(kept, "num_classes") // the head may be replaced
		n.edits["model_args"] = kept
	}
}

// timmModules is residualNetwork.modules for timm.
func timmModules(stage, block, i int) (conv, norm string) {
	prefix := fmt.Sprintf("layer%d.%d.", stage+1, block)
	switch {
	case stage == stemStage:
		return "conv1", "bn1"
	case i == shortcutConv:
		return prefix + "downsample.0", prefix + "downsample.1"
	}
	return fmt.Sprint(prefix, "conv", i+1), fmt.Sprint(prefix, "bn", i+1)
}

// timmInput sets the preprocessing that timm uses for inference by default. Like timm, it doesn't use test_input_size.
func (n *network) timmInput(s *settings) {
	s.harmless("tag", "architecture", "num_classes", "label_names", "label_descriptions", "fixed_input_size", "min_input_size", "test_input_size",
		"test_crop_pct", "pool_size", "test_pool_size", "first_conv", "classifier", "license", "description", "origin_url", "paper_name", "paper_ids", "notes")
	s.only("custom_load", false)
	s.only("crop_mode", "center")
	size := get(s, "input_size", [3]int{3, 224, 224})
	if size[0] != 3 || size[1] != size[2] {
		s.reject("input_size", "3 channels, and equal height and width")
	}
	steps := picture.Steps{Height: size[1], Width: size[2], CropPct: get(s, "crop_pct", 0.875), Filter: s.oneOf("interpolation", "bicubic", "bilinear", "bicubic")}
	mean, std := s.moments("mean", "std", nn.Numbers{0.485, 0.456, 0.406}, nn.Numbers{0.229, 0.224, 0.225})
	n.imageInput(s, steps, 1, mean, std)
}
