package family

import (
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/nn"
)

// processorFile holds the settings of an image processor of transformers.
const processorFile = "preprocessor_config.json"

// processor holds the defaults of a class of image processors.
type processor struct {
	size      int  // in pixels
	square    bool // default_to_square: one number is the size of both sides, and not that of the shorter one
	crop      bool // do_center_crop
	resample  int  // a key of resamplings
	mean, std nn.Numbers
}

// processors maps the names of the supported classes, without "ImageProcessor", to their defaults.
var processors = map[string]processor{
	"ViT":      {size: 224, square: true, resample: 2, mean: nn.Numbers{0.5}, std: nn.Numbers{0.5}},
	"ConvNext": {size: 384, resample: 3, mean: nn.Numbers{0.5}, std: nn.Numbers{0.5}},
	"Bit":      {size: 224, crop: true, resample: 3, mean: nn.Numbers{0.48145466, 0.4578275, 0.40821073}, std: nn.Numbers{0.26862954, 0.26130258, 0.27577711}},
}

// resamplings maps Pillow's numbers of filters to their names.
var resamplings = map[int]string{2: "bilinear", 3: "bicubic"}

// imageProcessor sets the preprocessing of a model of transformers, and adds the layer that normalizes the pixels. class is the key in
// processors that applies if the directory names none.
func (n *network) imageProcessor(d *directory, class string) picture.Steps {
	d.config.only("num_channels", 3)
	d.settings("processor_config.json").harmless("processor_class") // its other keys would override processorFile
	s := d.settings(processorFile)
	if d.path != "" && d.kept[processorFile] == nil {
		d.fail(fmt.Errorf("%s: %w (save the image processor with save_pretrained)", processorFile, fs.ErrNotExist))
	}
	s.harmless("processor_class", "do_convert_rgb", "data_format", "input_data_format", "device", "return_tensors", "disable_grouping")
	s.only("do_resize", true)
	s.only("do_pad", false)
	class = processorClass(s, class)
	p := processors[class]

	steps := p.geometry(s, class == "ConvNext")
	steps.Filter, steps.Rounding = resamplings[s.between("resample", p.resample, 2, 3)], picture.Transformers
	scale := get(s, "rescale_factor", 1.0/255)
	if scale <= 0 {
		s.reject("rescale_factor", "a number above 0")
	}
	if !get(s, "do_rescale", true) {
		scale = 1
	}
	mean, std := s.moments("image_mean", "image_std", p.mean, p.std)
	if !get(s, "do_normalize", true) {
		mean, std = nn.Numbers{0}, nn.Numbers{1}
	}
	n.imageInput(s, steps, 255*scale, mean, std)
	return steps
}

// processorClass returns the key in processors of the class that the settings name.
func processorClass(s *settings, class string) string {
	key := "image_processor_type"
	s.harmless(key, "feature_extractor_type")
	if !s.has(key) {
		key = "feature_extractor_type"
	}
	name := strings.NewReplacer("ImageProcessor", "", "FeatureExtractor", "", "Fast", "").Replace(get(s, key, class))
	if _, ok := processors[name]; !ok {
		s.reject(key, "BitImageProcessor, ConvNextImageProcessor or ViTImageProcessor")
		return class
	}
	return name
}

// geometry returns the size and the crop that the settings describe. byPct selects the rule of ConvNeXt, which crops the fraction
// crop_pct, but only for sizes below 384.
func (p processor) geometry(s *settings, byPct bool) (steps picture.Steps) {
	h, w, shortest := s.imageSize("size", p.size, get(s, "default_to_square", p.square))
	cropH, cropW, _ := s.imageSize("crop_size", 224, true)
	crop, pct := get(s, "do_center_crop", p.crop), get(s, "crop_pct", 0.875)
	switch {
	case byPct && shortest == 0:
		s.reject("size", "shortest_edge")
	case byPct && shortest < 384:
		h, w, steps.CropPct = shortest, shortest, pct
	case byPct:
		h, w = shortest, shortest
	case shortest == 0:
	case !crop:
		s.reject("do_center_crop", "true, because all images must have the same size")
	case min(cropH, cropW) == 0 || max(cropH, cropW) > shortest:
		s.reject("crop_size", "a height and a width of at most %d", shortest)
	default:
		h, w = cropH, cropW
		steps = picture.Steps{Height: h, Width: w, CropPct: float64(max(h, w)) / float64(shortest)}
		if steps.ShortestEdge() < shortest { // the fraction was rounded up
			steps.CropPct = math.Nextafter(steps.CropPct, 0)
		}
	}
	if crop && h > 0 && (cropH != h || cropW != w) {
		s.reject("crop_size", "the size of the resized image, %d × %d", h, w)
	}
	steps.Height, steps.Width = max(1, h), max(1, w)
	return steps
}

// imageSize returns the height and the width, or else the length of the shorter side. One number stands for both sides if square is set.
func (s *settings) imageSize(key string, fallback int, square bool) (h, w, shortest int) {
	if _, object := get[any](s, key, nil).(map[string]any); object {
		size := s.section(key)
		if size.has("shortest_edge") {
			return 0, 0, size.size("shortest_edge", 0)
		}
		return size.size("height", 0), size.size("width", 0), 0
	}
	side := s.size(key, fallback)
	if square {
		return side, side, 0
	}
	return 0, 0, side
}

// moments returns the mean and the standard deviation of the color channels.
func (s *settings) moments(meanKey, stdKey string, mean, std nn.Numbers) (_, _ nn.Numbers) {
	if mean = get(s, meanKey, mean); len(mean) != 1 && len(mean) != 3 {
		s.reject(meanKey, "one number or three")
	}
	if std = get(s, stdKey, std); len(std) != 1 && len(std) != 3 || slices.Min(std) <= 0 {
		s.reject(stdKey, "one number or three, above 0")
	}
	return mean, std
}

// imageInput sets the preprocessing of a model for RGB images, and adds the layer that computes (white·x - mean)/std from the values x
// of an image, which range from 0 to 1. s is the source of the steps.
func (n *network) imageInput(s *settings, steps picture.Steps, white float64, mean, std nn.Numbers) {
	steps.Color, steps.Numerics = "rgb", numerics.NewestReading
	steps.Transparency = picture.Ignore // as transformers and timm do
	for _, err := range field.List(steps.Validate()) {
		s.dir.fail(fmt.Errorf("%s%w", s.path, err))
	}
	n.Preprocessing = &dataset.Preprocessing{Input: []int{steps.Height, steps.Width, 3}, Preprocess: &dataset.Preprocess{Image: &steps}}
	norm := &nn.Normalization{}
	for _, m := range mean {
		norm.Mean = append(norm.Mean, m/white)
	}
	for _, d := range std {
		norm.Variance = append(norm.Variance, d/white*d/white)
	}
	n.add(norm)
}
