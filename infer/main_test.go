package infer_test

import (
	"bytes"
	"context"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// jobs are the models of the tests and examples. Each is trained into runs/NAME.
var jobs = map[string]string{
	"houses": `
data: {csv: {path: houses.csv, target: price, ignore: [kind, photo]}}
model: [{dense: {units: 1}}]
loss: mean_squared_error
metrics: [mean_absolute_error]`,
	"commas": `
data: {csv: {path: commas.csv, target: price}}
model: [{dense: {units: 1}}]
loss: mean_squared_error`,
	"kinds": `
data: {csv: {path: houses.csv, target: kind, ignore: [price, photo]}}
model: [{dense: {units: 1, activation: sigmoid}}]
loss: binary_crossentropy
positive_class: flat`,
	"homes": `
data: {csv: {path: houses.csv, pictures: photo, size: [4, 4], targets: [price, kind]}}
model:
  - global_average_pooling2d: {name: seen, inputs: photo}
  - dense: {units: 4, inputs: table, name: facts}
  - concat: {inputs: [seen, facts], name: home}
  - dense: {units: 1, name: price}
  - dense: {units: 2, activation: softmax, name: kind, inputs: home}
outputs: [{layer: price, loss: mean_squared_error}, {layer: kind, loss: sparse_categorical_crossentropy}]`,
	"visits": `
data: {csv: {path: houses.csv, target: price, ids: [rooms, town], id_bins: 4096, ignore: [kind, photo]}}
model:
  - embedding: {input_dim: 4096, output_dim: 4, sparse: true, embeddings_initializer: zeros, inputs: ids}
  - flatten
  - dense: {units: 1}
loss: mean_squared_error`,
	"lists": `
data: {csv: {path: lists.csv, target: price, id_lists: [{column: rooms, maxlen: 2, bins: 4096}]}}
model:
  - embedding: {input_dim: 4096, output_dim: 1, sparse: true, mask_zero: true}
  - global_average_pooling1d
loss: mean_squared_error`,
	"colors": `
data: {image_folder: {path: photos, size: [4, 4]}}
model: [flatten, {dense: {units: 2, activation: softmax}}]
loss: sparse_categorical_crossentropy`,
	"reviews": `
data: {text_folder: {path: reviews, tokenizer: tiny-bert, maxlen: 5}}
model:
  - token_and_position_embedding: {vocabulary_size: 9, sequence_length: 16, embedding_dim: 8, mask_zero: true}
  - layer_normalization
  - transformer_encoder: {intermediate_dim: 4, num_heads: 2, activation: gelu}
  - global_average_pooling1d
  - dense: {name: classes, units: 2, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [accuracy]`,
	"counting": `
data: {corpus: {path: counting.txt, sequence_length: 8}}
model:
  - embedding: {input_dim: 12, output_dim: 16}
  - residual: [multi_head_attention: {num_heads: 2, key_dim: 8, use_causal_mask: true, rotary: 100}]
  - dense: {units: 32, activation: relu}
  - dense: {units: 12, activation: softmax}
loss: sparse_categorical_crossentropy`,
}

// TestMain trains the models in a temporary directory, which is also the working directory and the cache of the tests.
func TestMain(m *testing.M) {
	dir := must(os.MkdirTemp("", "infer"))
	defer os.RemoveAll(dir)
	check(os.Chdir(dir))
	for _, key := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		check(os.Setenv(key, dir))
	}
	writeData()
	for name, text := range jobs {
		saved := trainRun(name, text)
		if name == "reviews" { // its layers are those of a BERT encoder
			write("tiny-bert/model.safetensors", string(must(os.ReadFile(filepath.Join(saved, "model.safetensors")))))
		}
	}
	m.Run()
}

func writeData() {
	houses, commas := "rooms,town,photo,kind,price\n", "rooms;price\n"
	for i := range 48 {
		rooms, town := 1+i%6, i/6%2
		photo := fmt.Sprintf("photos/%s/%d.png", []string{"red", "blue"}[i%2], i)
		c := color.RGBA{uint8(255 - i), uint8(i), 0, 255}
		if i%2 == 1 {
			c.R, c.B = c.B, c.R
		}
		var file bytes.Buffer
		check(png.Encode(&file, filled(c)))
		write(photo, file.String())
		price := 100000 + 50000*rooms + 20000*town
		houses += fmt.Sprintf("%d,%s,%s,%s,%d\n", rooms, []string{"Ulm", "Bonn"}[town], photo, []string{"flat", "house"}[rooms/4], price)
		commas += fmt.Sprintf("%d,5;%d\n", rooms, price)
		write(fmt.Sprintf("reviews/%s/%d.txt", []string{"negative", "positive"}[i%2], i), strings.Repeat("the ", i/2%2)+[]string{"bad", "good"}[i%2]+" film")
	}
	write("houses.csv", houses)
	write("commas.csv", commas)
	write("lists.csv", "rooms,price\n"+strings.Repeat("[6 1],3\n[1],2\n[],0\n", 3))
	write("offers.csv", "town,rooms\nUlm,2\nBonn,many\nParis,5\n")
	write("counting.txt", strings.Repeat("one, two, three, four, ", 20)+"\n")
	write("tiny-bert/vocab.txt", "[PAD]\n[UNK]\n[CLS]\n[SEP]\n[MASK]\nthe\ngood\nbad\nfilm\n")
	write("tiny-bert/config.json", `{"model_type": "bert", "vocab_size": 9, "hidden_size": 8, "num_hidden_layers": 1, "num_attention_heads": 2,
"intermediate_size": 4, "max_position_embeddings": 16, "hidden_act": "gelu", "layer_norm_eps": 1e-12, "pad_token_id": 0}`)
}

// trainRun trains a job and returns the path of its checkpoint.
func trainRun(name, text string) string {
	ctx := context.Background()
	j := must(job.Parse("job.yaml", []byte(text+"\noptimizer: {adam: {learning_rate: 0.02}}\nbatch: {global: 8, microbatch: 4}\nepochs: 40\n")))
	data, _, err := task.OpenData(ctx, j, dataset.Env{})
	check(err)
	defer dataset.Close(data)
	fitted := must(step.Fit(ctx, must(step.NewTask(j, data, nil)), 1, nil))
	store := must(checkpoint.Open(checkpoint.OS(), filepath.Join("runs", name, "checkpoints")))
	return must(store.Save(fitted.Snapshot())).Path
}

// filled returns an image of one color.
func filled(c color.Color) image.Image {
	img := image.NewRGBA(image.Rect(0, 0, 9, 6))
	draw.Draw(img, img.Bounds(), image.NewUniform(c), image.Point{}, draw.Src)
	return img
}

func write(path, content string) {
	check(os.MkdirAll(filepath.Dir(path), 0o755))
	check(os.WriteFile(path, []byte(content), 0o644))
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
