"""Shared validation rules and those of complex kinds. Simple kinds keep their rules beside their model.

From upstream v1.36's pkg/apis/*/validation: the same rules in the same order, with the same paths, reasons and texts
(``spec.containers[0].name: Required value``). Amounts are also bounded to what int64 score arithmetic bears
(:data:`ksched.objects.validation.quantities.MAX_AMOUNT`).
"""
