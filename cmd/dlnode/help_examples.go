package main

import (
	"strings"

	"github.com/spf13/cobra"
)

// exampleArguments has the examples with which the help of each command begins, without the command's own name.
var exampleArguments = map[string][]string{
	"dlnode": {
		"train chats.jsonl --from HuggingFaceTB/SmolLM2-135M-Instruct",
		"train houses.csv --target price",
		"predict runs/houses new.csv",
		"demo",
	},
	"train": {
		"chats.jsonl --from HuggingFaceTB/SmolLM2-135M-Instruct",
		"houses.csv --target price",
		"houses.yaml --hosts a,b,c",
		"houses.yaml --listen",
	},
	"demo": {"", "--nodes 8 --dir runs/demo"},
	"init": {
		"houses.csv --target price",
		"photos --from timm/resnet18.a1_in1k -o photos.yaml",
		"--list",
	},
	"import":          {"model.onnx", "timm/resnet18.a1_in1k resnet"},
	"data list":       {""},
	"data get":        {"mnist", "imdb --from aclImdb_v1.tar.gz"},
	"data show":       {"job.yaml", "mnist --sheet digits.png"},
	"data pack":       {"job.yaml packed"},
	"data verify":     {"packed"},
	"job eval":        {"job.yaml --outputs outputs.npy"},
	"job plan":        {"job.yaml", "job.yaml --machines 8 --link 10Gbit", "job.yaml --machines 8 --pooled"},
	"job show":        {"job.yaml", "job.yaml --summary"},
	"tokenizer train": {"texts --vocab-size 8000"},
	"tokenizer show":  {"tokenizer.json 'Where is my parcel?'"},
	"weights show":    {"model.safetensors", "model.safetensors --job job.yaml"},
	"launch":          {"job.yaml --nodes 4 --dir runs/first"},
	"run":             {"job.yaml --listen", "job.yaml --bind :7946 --join 10.0.0.1:7946 --secret-file secret"},
	"join":            {"10.0.0.1", "10.0.0.1 --stay --background"},
	"stop":            {"runs/chats", "10.0.0.1 --secret-file secret"},
	"fetch":           {"runs/chats"},
	"runs list":       {"", "--hosts a,b,c", "--kubernetes --json"},
	"runs adopt":      {"ID --hosts a,b,c --dir runs/chats"},
	"runs remove":     {"runs/chats", "ID --kubernetes"},
	"tune": {
		"houses.csv --target price",
		"chats.jsonl --from HuggingFaceTB/SmolLM2-135M-Instruct",
		"houses-tune.yaml --hosts a,b,c",
	},
	"tune show": {"runs/houses-tune"},
	"tune best": {"runs/houses-tune -o best.yaml"},
	"status":    {"", "runs/chats --json", "10.0.0.1"},
	"view":      {"runs/houses", "runs/first runs/second"},
	"plot":      {"runs/houses", "runs/first runs/second -o both.png"},
	"history":   {"runs/houses", "runs/first runs/second --csv"},
	"explain":   {"runs/chats"},
	"eval": {
		"runs/houses",
		"runs/houses --on sold.csv --worst 10",
		"runs/second --against runs/first",
	},
	"predict": {
		"runs/photos cat.jpg --top-k 3",
		"runs/houses new.csv --csv --keep id",
		"runs/clicks s3://logs/clicks --output scores.parquet --keep id,dt",
		"runs/chats questions.txt --json",
	},
	"generate": {
		"runs/chats --chat 'Where is my parcel?'",
		"runs/shakespeare --prompt ROMEO: --temperature 0.8",
	},
	"embed": {
		"sentence-transformers/all-MiniLM-L6-v2 texts.txt",
		"runs/pairs questions.txt --as query",
	},
	"export":            {"runs/chats tuned.gguf", "runs/chats adapter/ --adapter", "runs/houses model.onnx"},
	"checkpoint ls":     {"runs/chats"},
	"checkpoint verify": {"runs/chats"},
	"checkpoint pull":   {"--addr 10.0.0.1:7947 --secret-file secret model"},
	"checkpoint tar":    {"runs/chats > chats.tar"},
	"replay":            {"--checkpoint runs/houses --step 120"},
	"audit":             {"runs/houses", "runs/houses --from-start --sample 0"},
	"secret":            {"", "--http-token --secret-file secret"},
	"service":           {"job.yaml --join 10.0.0.1:7946 --secret-file secret"},
	"service join":      {"10.0.0.1"},
	"bench allreduce":   {"--nodes 4 --sizes 1MiB,16MiB --all-reduce ring,auto"},
	"bench link":        {"--workers 10.0.0.1:7950,10.0.0.2:7950 --secret-file secret"},
	"bench step":        {"job.yaml --nodes 1,2,4"},
	"bench worker":      {"--bind 10.0.0.1:7950 --secret-file secret"},
	"version":           {""},
}

// examplesOf returns the examples of a command. One that only has subcommands shows the first example of each.
func examplesOf(c *cobra.Command) (lines []string) {
	for _, args := range exampleArguments[pathOf(c)] {
		lines = append(lines, strings.TrimSpace(c.CommandPath()+" "+args))
	}
	if lines != nil {
		return lines
	}
	for _, sub := range listed(c) {
		if its := examplesOf(sub); its != nil {
			lines = append(lines, its[0])
		}
	}
	return lines
}
