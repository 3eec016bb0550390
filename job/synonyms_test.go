package job

import (
	"strings"
	"testing"
)

// TestLayersHaveAllTheirNamesInKeras has the names that keras.layers of Keras 3.16 gives to layers that we have, besides those
// that differ from ours in _ and case alone.
func TestLayersHaveAllTheirNamesInKeras(t *testing.T) {
	for name, want := range map[string]string{
		"AvgPool1D":              "average_pooling1d",
		"AvgPool2D":              "average_pooling2d",
		"avg_pool2d":             "average_pooling2d",
		"Concatenate":            "concat",
		"concatenate":            "concat",
		"Convolution1D":          "conv1d",
		"Convolution2D":          "conv2d",
		"Convolution2DTranspose": "conv2d_transpose",
		"DepthwiseConv2D":        "depthwise_conv2d",
		"ELU":                    "activation",
		"GlobalAvgPool1D":        "global_average_pooling1d",
		"GlobalAvgPool2D":        "global_average_pooling2d",
		"GlobalMaxPool1D":        "global_max_pooling1d",
		"GlobalMaxPool2D":        "global_max_pooling2d",
		"LeakyReLU":              "leaky_relu",
		"MaxPool1D":              "max_pooling1d",
		"MaxPool2D":              "max_pooling2d",
		"PReLU":                  "prelu",
		"ReLU":                   "activation",
		"SeparableConvolution1D": "separable_conv1d",
		"SeparableConvolution2D": "separable_conv2d",
		"Softmax":                "activation",
		"UpSampling2D":           "up_sampling2d",
		"ZeroPadding2D":          "zero_padding2d",
	} {
		layer, ok := Standard().Layers.newSection(name)
		if !ok || layer.Kind() != want {
			t.Errorf("%s is %v, want %s", name, layer, want)
		}
	}
	if layer, ok := Standard().Layers.newSection("GlobalAvgPool3D"); ok {
		t.Errorf("GlobalAvgPool3D is %v, want none", layer)
	}
}

func TestAJobMadeInGoMayHaveTheNamesOfAJobFile(t *testing.T) {
	j, err := Parse("job.yaml", []byte(plain))
	if err != nil {
		t.Fatal(err)
	}
	want := string(j.Canonical())
	if j.Named() != j {
		t.Error("a job with full names is copied")
	}
	j.Loss, j.Metrics, j.EarlyStopping.Monitor = "mse", []string{"mae"}, "val_mae"
	if err := j.Validate(); err != nil {
		t.Error(err)
	}
	if got := string(j.Named().Canonical()); got != want {
		t.Errorf("the job is\n%s\nwant\n%s", got, want)
	}
	if j.Loss != "mse" || j.Metrics[0] != "mae" || j.EarlyStopping.Monitor != "val_mae" {
		t.Error("Named changes the job")
	}
	j.Outputs, j.Loss, j.Metrics = []Output{{Layer: "a", Loss: "MSE", Metrics: []string{"mae"}}}, "", nil
	if o := j.Named().Outputs[0]; o.Loss != "mean_squared_error" || o.Metrics[0] != "mean_absolute_error" || j.Outputs[0].Loss != "MSE" {
		t.Errorf("the output is %+v, before %+v", o, j.Outputs[0])
	}
}

func TestTheLastAxisMayBeNamed(t *testing.T) {
	layers := func(axis string) []byte {
		return []byte(strings.Replace(plain, "  - dropout: {rate: 0.2}", "  - batch_normalization"+axis+"\n  - layer_normalization"+axis+"\n  - Concatenate: {axis: -1, branches: [[tanh], []]}", 1))
	}
	if got, want := canonicalOf(t, layers(": {axis: -1}")), canonicalOf(t, layers("")); string(got) != string(want) {
		t.Errorf("with axis: -1 the job is\n%s\nwant\n%s", got, want)
	}
	_, err := Parse("job.yaml", layers(": {axis: 1}"))
	const want = "job.yaml:6: model[2].batch_normalization.axis: 1 is an integer (want -1: the layer only operates on the last axis; use permute to move another axis there)"
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("axis: 1 gives %v, want %s", err, want)
	}
}

func TestDatasetFieldSynonyms(t *testing.T) {
	job := func(section string, fields ...string) []byte {
		return []byte("data: {" + section + strings.Join(fields, ", ") + "}}\nmodel: [flatten, {dense: 1}]\nloss: mse\n")
	}
	const csv, folder = "csv: {path: a.csv, target: y, ", "image_folder: {path: photos, "
	for _, c := range []struct{ section, field, synonym, value string }{
		{csv, "names", "force_categorical", "[zip]"},
		{csv, "pictures", "images", "[photo]"},
		{csv, "indicator", "missing_indicator", "true"},
		{csv, "shuffle", "shuffle_seed", "7"},
		{folder, "on_broken", "on_error", "skip"},
		{folder, "filter", "interpolation", "bicubic"},
		{"synthetic: {", "vocabulary", "vocabulary_size", "50"},
	} {
		field, synonym := c.field+": "+c.value, c.synonym+": "+c.value
		if diff := Diff(canonicalOf(t, job(c.section, synonym)), canonicalOf(t, job(c.section, field))); diff != nil {
			t.Errorf("%s differs from %s: %v", c.synonym, c.field, diff)
		}
		for _, both := range [][]string{{field, synonym}, {synonym, field}} {
			if _, err := Parse("job.yaml", job(c.section, both...)); err == nil || !strings.Contains(err.Error(), c.field+": given twice") {
				t.Errorf("%v: got %v, want a duplicate field error", both, err)
			}
		}
	}
}

func TestGivenListsTheFieldsOfTheFileByTheirCanonicalNames(t *testing.T) {
	j, err := Parse("job.yaml", []byte("lr: 0.01\nbatch_size: 64\ndata: mnist\nmodel: [flatten]\nloss: mse\n"))
	if err != nil {
		t.Fatal(err)
	}
	const want = "optimizer.adam.learning_rate batch batch.global data data.mnist model model[0] model[0].flatten loss"
	if got := strings.Join(j.Given(), " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got := Default().Given(); got != nil {
		t.Errorf("a job built in Go has %v", got)
	}
}
