// A plugin of QEMU that counts the instructions executed between two calls of main.boundary. At the end it prints a line for each
// translated block that ran: the count, and the name of its function.
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// From qemu-plugin.h of QEMU 7.2, which Debian does not package.
int qemu_plugin_version = 1;
size_t qemu_plugin_tb_n_insns(void *tb);
void *qemu_plugin_tb_get_insn(void *tb, size_t index);
const char *qemu_plugin_insn_symbol(void *insn);
void qemu_plugin_register_vcpu_tb_trans_cb(uint64_t id, void (*f)(uint64_t id, void *tb));
void qemu_plugin_register_vcpu_tb_exec_cb(void *tb, void (*f)(unsigned cpu, void *data), int flags, void *data);
void qemu_plugin_register_atexit_cb(uint64_t id, void (*f)(uint64_t id, void *data), void *data);

static struct block {
	const char *function;
	size_t instructions;
	_Atomic size_t runs;
	struct block *next;
} *blocks; // QEMU translates one block at a time

static _Atomic int boundaries;

static void pass_boundary(unsigned cpu, void *block) { boundaries++; }

static void run(unsigned cpu, void *block) {
	if (boundaries == 1)
		((struct block *)block)->runs++;
}

static void translated(uint64_t id, void *tb) {
	const char *function = qemu_plugin_insn_symbol(qemu_plugin_tb_get_insn(tb, 0));
	struct block *b = malloc(sizeof *b);
	if (!b)
		abort();
	*b = (struct block){function ? function : "unknown", qemu_plugin_tb_n_insns(tb), 0, blocks};
	blocks = b;
	qemu_plugin_register_vcpu_tb_exec_cb(tb, strcmp(b->function, "main.boundary") ? run : pass_boundary, 0, b);
}

static void report(uint64_t id, void *data) {
	for (struct block *b = blocks; b && boundaries == 2; b = b->next)
		if (b->runs)
			printf("%zu %s\n", b->runs * b->instructions, b->function);
	fflush(stdout);
}

int qemu_plugin_install(uint64_t id, const void *info, int argc, char **argv) {
	qemu_plugin_register_vcpu_tb_trans_cb(id, translated);
	qemu_plugin_register_atexit_cb(id, report, NULL);
	return 0;
}
