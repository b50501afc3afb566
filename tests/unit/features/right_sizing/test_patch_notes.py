"""The summary states each kind of note on the patches once."""

from ksched.features.right_sizing.objections import Effect, Objection
from ksched.features.right_sizing.report import patch_notes
from ksched.features.right_sizing.stored_advice import Advice
from ksched.report.answer.service_sentences import note_lines

HELM = Objection("reverted", Effect.NOTE, "Helm will revert the patch")
ARGO = Objection("reverted", Effect.NOTE, "Argo CD will revert the patch")
BURSTABLE = Objection("loses-guaranteed", Effect.NOTE, "no longer Guaranteed")
ALONE = Objection("only-replica", Effect.NOTE, "its only replica restarts")


def lines(**objections):
    offered = [Advice(service, objections=own) for service, own in objections.items()]
    return list(note_lines(patch_notes(offered), len(offered)))


def test_a_note_on_every_patch_stands_once_and_hides_no_other():
    assert lines(web=[HELM], db=[HELM, BURSTABLE, ALONE], api=[HELM]) == [
        "Check: db (no longer Guaranteed).",
        "Check: db (its only replica restarts).",
        "For every patch: Helm will revert the patch.",
    ]


def test_a_note_on_most_patches_hides_no_other():
    assert lines(web=[HELM], db=[HELM, ALONE], api=[]) == [
        "Check: web (Helm will revert the patch) and db.",
        "Check: db (its only replica restarts).",
    ]


def test_one_wording_is_not_claimed_for_a_patch_that_has_another():
    (line,) = lines(web=[HELM], db=[ARGO])
    assert line.startswith("Check: web (Helm")
