package infer

import (
	"bytes"
	"context"
	"fmt"
	"image"
	"image/png"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/samples"
)

// An Input is one raw sample: a [Row], or the result of [Text], [Image], [ImageBytes], [File] or [Values]. The model preprocesses
// it exactly as it preprocessed its training data.
type Input interface {
	sample(ctx context.Context, m *Model) (samples.Sample, error)
}

type inputFunc func(context.Context, *Model) (samples.Sample, error)

func (f inputFunc) sample(ctx context.Context, m *Model) (samples.Sample, error) { return f(ctx, m) }

// raw returns a sample that decode preprocesses, or an error about the type of input if the model doesn't accept it.
func (m *Model) raw(accepted bool, input string, decode samples.Decode) (samples.Sample, error) {
	if !accepted {
		err := fmt.Errorf("the input is %s, but %s was trained on %s", input, m.name(), samples.TrainingData(m.pre))
		return samples.Sample{}, inference.Incompatible(err)
	}
	return samples.Sample{Shape: m.pre.Input, Decode: decode}, nil
}

// Text returns an input for a model that was trained on texts. The text is tokenized, then padded or truncated. A model that finds
// entities reads all of it.
func Text(text string) Input {
	return inputFunc(func(_ context.Context, m *Model) (samples.Sample, error) {
		s, err := m.raw(m.preprocess().Text != nil, "a text", func(x []float32, warn func(column.Warning)) error {
			m.pre.EncodeText(text, x, warn)
			return nil
		})
		s.Text = func() (string, error) { return text, nil }
		return s, err
	})
}

// Image returns an input for a model that was trained on images. The image is resized and converted to the model's color mode.
// For an image that is still encoded, prefer [ImageBytes]: the decoders of the standard library ignore the EXIF orientation, and
// their JPEG pixels may differ slightly from those in training.
func Image(img image.Image) Input {
	return imageInput(func() ([]byte, error) {
		var file bytes.Buffer // PNG is lossless, so the pixels are those of img
		err := (&png.Encoder{CompressionLevel: png.NoCompression}).Encode(&file, img)
		return file.Bytes(), err
	})
}

// ImageBytes is like [Image] for the contents of an image file, such as a JPEG or PNG upload.
func ImageBytes(file []byte) Input { return imageInput(func() ([]byte, error) { return file, nil }) }

func imageInput(encoded func() ([]byte, error)) Input {
	return inputFunc(func(_ context.Context, m *Model) (samples.Sample, error) {
		return m.raw(m.pre.TakesImages(), "an image", func(x []float32, _ func(column.Warning)) error {
			file, err := encoded()
			if err != nil {
				return err
			}
			return m.pre.Image(file, x)
		})
	})
}

// File returns an input that is read from a file with exactly one sample, such as an image or a text. For tables and other files
// with several samples, use [Model.PredictFiles].
func File(path string) Input {
	return inputFunc(func(ctx context.Context, m *Model) (s samples.Sample, err error) {
		r := m.reader(FileOptions{})
		r.Use = func(next samples.Sample) error {
			if s.Decode != nil && next.Err == nil {
				return fmt.Errorf("%s has more than one sample; use Model.PredictFiles", path)
			}
			s = next
			return s.Err
		}
		if err = r.Read(ctx, path); err == nil && s.Decode == nil {
			err = fmt.Errorf("%s has no samples", path)
		}
		return s, err
	})
}

// Values returns an input that is passed to the network as it is. Only the normalization of NumPy arrays is applied, if
// the model has one, but not their scale.
//
// x is in row-major order. The shape excludes the batch dimension; by default it is that of the training samples, or
// [len(x)] if that is unknown or of another size.
func Values(x []float32, shape ...int) Input {
	return inputFunc(func(ctx context.Context, m *Model) (samples.Sample, error) {
		wide := make([]float64, len(x))
		for i, v := range x {
			wide[i] = float64(v)
		}
		return Values64(wide, shape...).sample(ctx, m)
	})
}

// Values64 is like [Values]. Use it if a feature is too far from 0 for float32, as a Unix time is.
func Values64(x []float64, shape ...int) Input {
	return inputFunc(func(_ context.Context, m *Model) (samples.Sample, error) {
		s := samples.Sample{Shape: shape, Decode: samples.Values(m.pre, x)}
		if len(shape) == 0 {
			s.Shape = []int{len(x)}
			if m.pre != nil && m.pre.InputLen() == len(x) {
				s.Shape = m.pre.Input
			}
		}
		if n := (dataset.Info{Input: s.Shape}).InputLen(); n != len(x) {
			return s, fmt.Errorf("the input has %d values, but shape %v requires %d", len(x), s.Shape, n)
		}
		return s, nil
	})
}
