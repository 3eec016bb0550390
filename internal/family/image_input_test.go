package family

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/nn"
)

// openImageModel opens a directory with a configuration and, unless it is empty, the settings of an image processor.
func openImageModel(t *testing.T, config, processor string) (*Model, error) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{ConfigFile: config, processorFile: processor} {
		if text == "" {
			continue
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte("{"+text+"}"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return Open(dir, Options{})
}

const (
	asResNet = `"model_type": "resnet"`
	asViT    = `"model_type": "vit"`
	asDINOv2 = `"model_type": "dinov2"`
	asTimm   = `"architecture": "resnet18"`
)

func TestImageProcessorsGiveTheirGeometry(t *testing.T) {
	type geometry struct {
		height, width, shortest int
		filter                  string
	}
	for _, c := range []struct {
		config, processor string
		want              geometry
	}{
		{asResNet, `"feature_extractor_type": "ConvNextFeatureExtractor", "size": 224, "crop_pct": 0.875`, geometry{224, 224, 256, "bicubic"}},
		{asResNet, `"size": {"shortest_edge": 384}, "crop_pct": 0.875`, geometry{384, 384, 0, "bicubic"}},
		{asResNet, `"image_processor_type": "ViTImageProcessorFast", "size": {"height": 64, "width": 96}`, geometry{64, 96, 0, "bilinear"}},
		{asViT, `"size": 224`, geometry{224, 224, 0, "bilinear"}},
		{asDINOv2, `"size": {"shortest_edge": 256}, "crop_size": {"height": 224, "width": 196}, "resample": 2`, geometry{224, 196, 256, "bilinear"}},
		{asDINOv2, `"size": 255, "crop_size": 224`, geometry{224, 224, 255, "bicubic"}},
		{asDINOv2, `"size": 25, "crop_size": 14`, geometry{14, 14, 25, "bicubic"}}, // 14/(14/25.0) is below 25
		{asTimm + `, "pretrained_cfg": {"crop_pct": 0.95, "test_input_size": [3, 288, 288]}`, "", geometry{224, 224, 235, "bicubic"}},
	} {
		m, err := openImageModel(t, c.config, c.processor)
		if err != nil {
			t.Errorf("%s: %v", c.processor, err)
			continue
		}
		s := m.Preprocessing.Preprocess.Image
		got := geometry{s.Height, s.Width, 0, s.Filter}
		if s.CropPct != 0 {
			got.shortest = s.ShortestEdge()
		}
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", c.processor, got, c.want)
		}
	}
}

func TestTheFirstLayerRescalesAndNormalizes(t *testing.T) {
	for processor, want := range map[string]*nn.Normalization{
		`"image_mean": [0.5, 0.25, 0], "image_std": 2`:               {Mean: nn.Numbers{0.5, 0.25, 0}, Variance: nn.Numbers{4}},
		`"do_normalize": false, "image_mean": 3`:                     {Mean: nn.Numbers{0}, Variance: nn.Numbers{1}},
		`"do_rescale": false, "image_mean": 127.5, "image_std": 255`: {Mean: nn.Numbers{0.5}, Variance: nn.Numbers{1}},
		`"rescale_factor": 2, "image_mean": 255, "image_std": 1020`:  {Mean: nn.Numbers{0.5}, Variance: nn.Numbers{4}},
	} {
		m, err := openImageModel(t, asViT, processor)
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(m.Layers[0], want) {
			t.Errorf("%s: %+v, want %+v", processor, m.Layers[0], want)
		}
	}
}

func TestImageSettingsThatCannotBeAppliedAreRejectedByName(t *testing.T) {
	for _, c := range [][3]string{
		{asViT, "", "preprocessor_config.json: file does not exist"},
		{asViT, `"do_resize": false`, "do_resize: false is not supported"},
		{asViT, `"resample": 1`, "resample: 1 is not supported"},
		{asViT, `"do_flip_channel_order": true`, "do_flip_channel_order: unknown setting"},
		{asViT, `"image_processor_type": "CLIPImageProcessor"`, `image_processor_type: "CLIPImageProcessor" is not supported`},
		{asViT, `"size": 256, "do_center_crop": true, "crop_size": 224`, "crop_size: 224 is not supported"},
		{asViT, `"size": 384`, "384 × 384 pixels do not match image_size"},
		{asViT, `"image_std": [1, 0, 1]`, "image_std: [1,0,1] is not supported"},
		{asViT, `"image_std": []`, "image_std: [] is not supported"},
		{asDINOv2, `"size": {"shortest_edge": 256, "longest_edge": 512}`, "size.longest_edge: unknown setting"},
		{asDINOv2, `"do_center_crop": false`, "do_center_crop: false is not supported"},
		{asDINOv2, `"crop_size": 518`, "crop_size: 518 is not supported"},
		{asResNet, `"size": 224, "crop_pct": 1.15`, "preprocessor_config.json: crop_pct: 1.15 is not allowed"},
		{`"architecture": "resnet50d"`, "", `architecture: "resnet50d" is not supported (want resnet101, resnet152, resnet18,`},
		{asTimm + `, "pretrained_cfg": {"crop_mode": "squash"}`, "", `pretrained_cfg.crop_mode: "squash" is not supported`},
		{asTimm + `, "model_args": {"stem_type": "deep"}`, "", "model_args.stem_type: unknown setting"},
	} {
		if _, err := openImageModel(t, c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("{%s}, {%s}: %v, want %s", c[0], c[1], err, c[2])
		}
	}
}
