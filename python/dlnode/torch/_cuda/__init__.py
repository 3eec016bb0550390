"""Lets a script that was written for CUDA train without edits. A step is always traced and checked on the CPU.

    _redirection              makes the functions of PyTorch take the CPU where a script names a card
    _stand_ins                replaces torch.cuda on a machine without a card, while a cluster is open
    _cards                    on a machine with a card, brings the tensors of a step to the CPU for each trace
"""
