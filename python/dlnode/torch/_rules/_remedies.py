"""What a user can do about an operator that has no rule."""

_OUTSIDE = "Compute it where the batches are made, or between two calls"

_REMEDIES = {
    "_linalg_svd": "For the largest singular value, use a few rounds of power iteration. "
    "If it needs no gradient, compute it between two calls",
    "linalg_pinv linalg_lstsq": "For a matrix of full rank, apply torch.linalg.solve to the normal equations",
    "linalg_qr linalg_householder_product geqrf ormqr": "For an orthogonal layer, give orthogonal_map='cayley'. "
    "Otherwise R is torch.linalg.cholesky(a.mT @ a).mT",
    "linalg_matrix_exp": "For an orthogonal layer, give orthogonal_map='cayley'. "
    "Otherwise use torch.linalg.matrix_power(identity + a / 1024, 1024), which is close to it",
    "_linalg_eigh linalg_eig _linalg_eigvals": "For the largest eigenvalue, use a few rounds of power iteration. "
    "If it needs no gradient, compute it between two calls",
    "_standard_gamma_grad _dirichlet_grad": "It is the gradient of rsample. Use sample, with a loss on log_prob",
    "segment_reduce _segment_reduce_backward": "Use scatter_reduce or index_add, with each element's segment",
    "poisson binomial": "Draw those numbers where the batches are made",
    "mode": "For classes, use one_hot(x, classes).sum(-2).argmax(-1)",
    "fake_quantize_per_tensor_affine_cachemask fake_quantize_per_channel_affine_cachemask "
    "_fake_quantize_per_tensor_affine_cachemask_tensor_qparams _fused_moving_avg_obs_fq_helper": (
        "Write it as x + (rounded - x).detach(), with round and clamp"
    ),
}
_BY_NAME = {name: remedy for names, remedy in _REMEDIES.items() for name in names.split()}

_FIXING_THE_SHAPE = {
    "bincount": "Give bincount a minlength that covers all classes",
    "repeat_interleave": "Give repeat_interleave its output_size",
    **dict.fromkeys(
        ("_unique", "_unique2", "unique_dim", "unique_consecutive"),
        "Count with bincount and its minlength, or find the unique elements where the batches are made",
    ),
}


def for_missing(name: str, is_complex: bool = False) -> str:
    if name in _BY_NAME:
        return _BY_NAME[name]
    return "Write it with .real and .imag" if is_complex else f"{_OUTSIDE}, or write it with other functions of PyTorch"


def for_dynamic_shape(name: str) -> str:
    """Return nothing if a mask is the remedy."""
    return _FIXING_THE_SHAPE.get(name, _BY_NAME.get(name, ""))


def for_higher_order(name: str) -> str:
    if "attention" in name:
        return "Use scaled_dot_product_attention with a mask"
    if name == "while_loop":
        return "Run a fixed number of rounds in Python, and keep the finished values with torch.where"
    return "Write it as a loop or a plain call in Python"
