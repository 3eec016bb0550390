package infer_test

import (
	"context"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"log"

	"github.com/dlnode/dlnode/infer"
)

// A regression model predicts in the units of its target column, although it was trained on normalized values.
func Example() {
	model, err := infer.Load("runs/houses")
	if err != nil {
		log.Fatal(err)
	}
	p, err := model.Predict(context.Background(), infer.Row{"rooms": 3, "town": "Bonn"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("price: %.0f thousand\n", p.Values[0]/1000)
	// Output: price: 270 thousand
}

func ExampleImage() {
	model, err := infer.Load("runs/colors")
	if err != nil {
		log.Fatal(err)
	}
	img := image.NewRGBA(image.Rect(0, 0, 640, 480))
	draw.Draw(img, img.Bounds(), image.NewUniform(color.RGBA{R: 240, A: 255}), image.Point{}, draw.Src)

	p, err := model.Predict(context.Background(), infer.Image(img))
	if err != nil {
		log.Fatal(err)
	}
	for _, class := range p.Classes {
		fmt.Printf("%s %.2f\n", class.Name, class.Probability)
	}
	// Output:
	// red 1.00
	// blue 0.00
}

// A model with several inputs reads them from one row. Its outputs are listed in the order of the job.
func ExampleModel_Predict_multipleOutputs() {
	model, err := infer.Load("runs/homes")
	if err != nil {
		log.Fatal(err)
	}
	p, err := model.Predict(context.Background(), infer.Row{"photo": "photos/red/0.png", "rooms": 5, "town": "Ulm"})
	if err != nil {
		log.Fatal(err)
	}
	price, kind := p.Outputs[0], p.Outputs[1]
	fmt.Printf("%s: %.0f thousand\n", price.Layer, price.Values[0]/1000)
	fmt.Printf("%s: %s\n", kind.Layer, kind.Classes[0])
	// Output:
	// price: 348 thousand
	// kind: house
}

func ExampleModel_PredictBatch() {
	model, err := infer.Load("runs/reviews")
	if err != nil {
		log.Fatal(err)
	}
	batch, err := model.PredictBatch(context.Background(), []infer.Input{infer.Text("The good film"), infer.Text("Bad film")})
	if err != nil {
		log.Fatal(err)
	}
	for _, p := range batch {
		fmt.Println(p.Classes[0])
	}
	// Output:
	// positive
	// negative
}

// Rows that can't be read are reported, and the others are still predicted.
func ExampleModel_PredictFiles() {
	model, err := infer.Load("runs/houses")
	if err != nil {
		log.Fatal(err)
	}
	for batch, err := range model.PredictFiles(context.Background(), []string{"offers.csv"}, infer.FileOptions{}) {
		if err != nil {
			log.Fatal(err)
		}
		for _, p := range batch {
			if p.Err != nil {
				fmt.Println("skipped:", p.Err)
				continue
			}
			fmt.Printf("row %d: %.0f thousand, warnings: %d\n", p.Index, p.Values[0]/1000, len(p.Warnings))
		}
	}
	// Output:
	// row 0: 200 thousand, warnings: 0
	// skipped: offers.csv: line 3: column rooms: "many" is not a number
	// row 2: 326 thousand, warnings: 1
}

func ExampleModel_Evaluate() {
	model, err := infer.Load("runs/reviews")
	if err != nil {
		log.Fatal(err)
	}
	e, err := model.Evaluate(context.Background(), "reviews") // with the folders negative and positive
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("accuracy %.2f on %d samples\n", e.Metrics["accuracy"], e.Samples)
	// Output: accuracy 1.00 on 48 samples
}

// Without Data, the scores are those of the run's held-out records. With Against, each is compared with that of another model.
func ExampleModel_Score() {
	model, err := infer.Load("runs/reviews")
	if err != nil {
		log.Fatal(err)
	}
	card, err := model.Score(context.Background(), infer.ScoreOptions{Data: "reviews", Records: 20})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%d of %d records\n", card.Records, card.Of)
	for _, s := range card.Scores {
		fmt.Printf("%s %.2f (%.2f to %.2f)\n", s.Title, s.Value, s.Low, s.High)
	}
	// Output:
	// 20 of 48 records
	// accuracy 1.00 (0.83 to 1.00)
	// log loss 0.00 (0.00 to 0.00)
	// AUC 1.00 (0.71 to 1.00)
}

func ExampleModel_Generate() {
	model, err := infer.Load("runs/counting")
	if err != nil {
		log.Fatal(err)
	}
	text, err := model.Generate(context.Background(), "one, t", infer.Sampling{MaxTokens: 15})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(text)
	// Output: wo, three, four
}

func ExampleModel_GenerateBatch() {
	model, err := infer.Load("runs/counting")
	if err != nil {
		log.Fatal(err)
	}
	all, err := model.GenerateBatch(context.Background(), []string{"one, two, th", "one, t"}, infer.Sampling{MaxTokens: 9})
	if err != nil {
		log.Fatal(err)
	}
	for _, c := range all {
		fmt.Printf("%q %s\n", c.Text, c.Reason)
	}
	// Output:
	// "ree, four" length
	// "wo, three" length
}

func ExampleEncoder_Embed() {
	encoder, err := infer.LoadEncoder("tiny-bert")
	if err != nil {
		log.Fatal(err)
	}
	embeddings, err := encoder.Embed(context.Background(), "good film", "the good film", "bad film")
	if err != nil {
		log.Fatal(err)
	}
	dot := func(a, b []float32) (sum float32) {
		for i := range a {
			sum += a[i] * b[i]
		}
		return sum
	}
	fmt.Println(len(embeddings), "embeddings of length", encoder.Dim)
	fmt.Println("the first two are closer:", dot(embeddings[0], embeddings[1]) > dot(embeddings[0], embeddings[2]))
	// Output:
	// 3 embeddings of length 8
	// the first two are closer: true
}
