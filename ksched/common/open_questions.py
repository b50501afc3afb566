"""Collect the open questions of an import in one refusal.

A step of an import stops at its first question. If the error's hint is a :class:`Remedy`, the import is repeated with
that answer, which finds the next question. An error without an answer, such as a faulty cell, ends the list.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypeVar

from ksched.common.import_options import with_flag
from ksched.common.shell import quoted
from ksched.common.warning_record import NO_REQUESTS, NO_RUN_TIMES, WarningRecord
from ksched.errors import InputError

_Result = TypeVar("_Result")
_MEANINGS_LACKED = {NO_REQUESTS: ("cpu", "memory", "gpu", "disk"), NO_RUN_TIMES: ("run", "end")}
_WAIVERS = {
    NO_REQUESTS: "to replay them as they are, give the table with --column cpu=",
    NO_RUN_TIMES: "if they never end, give the table with --column run=",
}


class Remedy(str):
    """A hint that names options. ``answer`` has those of its first choice, each written as ``--unit run=min``."""

    answer: tuple[str, ...]

    def __new__(cls, text: str, *answer: str) -> Remedy:
        remedy = super().__new__(cls, text)
        remedy.answer = answer
        return remedy


def answer_of(hint: str | None) -> tuple[str, ...]:
    """Return the options that follow a hint; none if it needs another change."""
    return hint.answer if isinstance(hint, Remedy) else ()


def followed_by(hint: str, text: str) -> Remedy:
    """Append text to a hint, and keep its answer."""
    return Remedy(hint + text, *answer_of(hint))


def option_text(options: Iterable[str]) -> str:
    """Write options for a shell."""
    pairs = (option.split(" ", 1) for option in options)
    return " ".join(f"{flag} {quoted(value)}" for flag, value in pairs)


class OpenQuestions(InputError):
    """Several questions about the tables of one import. ``answer`` has the first choice of each."""

    answer: tuple[str, ...] = ()

    def advise(self, command: Sequence[str] = ()) -> None:
        """End the message with the options of the answer, after the words of the user's command if they are known."""
        if self.answer:
            line = " ".join([*map(quoted, command), option_text(self.answer)])
            self.hint = f"this takes the first answer of each, so check it:\n    {line}"


def one_refusal(questions: Sequence[InputError]) -> InputError:
    """Join the errors of one import."""
    if len(questions) == 1:
        return questions[0]
    lines = [f"{len(questions)} questions are open"]
    for number, question in enumerate(questions, 1):
        lines.append(f"  {number}. " + str(question).replace("\n  ", "\n     "))
    refusal = OpenQuestions("\n".join(lines))
    refusal.answer = tuple(option for question in questions for option in answer_of(question.hint))
    refusal.advise()
    return refusal


def asking_together(
    attempt: Callable[[Mapping[str, Any]], _Result],
    options: Mapping[str, Any],
    remaining: Callable[[_Result], Sequence[InputError]] = lambda result: (),
) -> _Result:
    """Return the result of an import, or refuse it with all its open questions.

    Args:
        attempt: The import, as a function of its options.
        options: The user's, as keywords of ``from_jobs``.
        remaining: Lists the questions that a later step would ask about a result. They join those of the import.

    Raises:
        InputError: The import failed with the user's options.
    """
    questions: list[InputError] = []
    tried: set[str] = set()
    while True:
        try:
            result = attempt(options)
        except InputError as error:
            found: Sequence[InputError] = [error]
        else:
            if not questions:
                return result
            found = remaining(result)

        asked = {question.message for question in questions}
        questions += [question for question in found if question.message not in asked]
        answer = [option for question in found for option in answer_of(question.hint)]
        if tried.issuperset(answer):  # nothing is open, or no option helps
            raise one_refusal(questions)
        tried.update(answer)
        for option in answer:
            options = with_flag(options, *option.split(" ", 1))


def lacks(records: Sequence[WarningRecord], where: str, *, needs_run_times: bool) -> list[InputError]:
    """List the errors of a job table without the requests or the run times on which every result would depend."""
    errors = []
    for record in records:
        if record.kind == NO_REQUESTS or (record.kind == NO_RUN_TIMES and needs_run_times):
            hint = followed_by(_offers(record, records), f"; {_WAIVERS[record.kind]}")
            errors.append(InputError(record.text, where=where, hint=hint))
    return errors


def _offers(lack: WarningRecord, records: Sequence[WarningRecord]) -> str:
    """Join the import's offers of unread columns that would make up for a lack, or else give the general advice."""
    offers = [note for note in records if note.kind == "missing-column" and note.subject in _MEANINGS_LACKED[lack.kind]]
    if lack.kind == NO_RUN_TIMES:  # either of its two meanings is enough
        offers = offers[:1]
    elif not offers:
        offers = [note for note in records if note.kind in ("unread-usage", "unreadable-column")]
    if not offers:
        return lack.hint
    return Remedy("; ".join(note.text for note in offers), *(option for note in offers for option in note.names))
