"""A system that is up, as a test sees it. Every method runs one command of Tribunal."""

from __future__ import annotations

import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from tribunal_pytest.fault import Fault
from tribunal_pytest.program import Json, TribunalError, command_line, parse_answer, run_command


class Address(NamedTuple):
    """A local TCP port that leads to a node. As text, it is `host:port`."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


class Cluster:
    """A target is a service (`"app"`), a node (`"app-2"`), several (`"app,db"`) or a role (`"db.leader"`).

    Each fault must have an effect, unless it is `optional`.
    """

    def __init__(self, *arguments: str) -> None:
        """Runs `tribunal up` with these arguments, and returns when the system serves."""
        __tracebackhide__ = True
        # In a session of its own, it does not get the Ctrl-C of pytest, whose teardown ends it. The pipe
        # ends it if pytest dies.
        self._process = subprocess.Popen(
            command_line("up", "--until-eof", *arguments),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            # A buffer could take the last line away from `communicate()`.
            bufsize=0,
            start_new_session=True,
        )
        try:
            outline = self._await_start()
        except BaseException:
            self._process.communicate()
            raise

        self.run = Path(outline["run"])
        """The folder of the run."""
        self.page = Path(outline["page"])
        """The page of the run, which exists when the run is over."""
        self.faults: list[Fault] = []
        """All faults so far."""
        self._nodes: dict[str, Json] = {node["name"]: node for node in outline["nodes"]}
        self._addresses: dict[tuple[str, int | None], Address] = {}

    def _await_start(self) -> Json:
        __tracebackhide__ = True
        assert self._process.stdout is not None
        first = parse_answer(self._process.stdout.readline(), "`tribunal up` has ended without a response")
        if "verdict" in first:
            raise TribunalError(f"the system did not start: {explain_verdict(first)}")
        return first

    # Nodes.

    def nodes(self, service: str | None = None) -> list[str]:
        """The names of all nodes, or of those of one service."""
        __tracebackhide__ = True
        names = [name for name, node in self._nodes.items() if service in (None, node["service"])]
        if not names:
            raise TribunalError(f"there is no service {service}; the nodes are {', '.join(self._nodes)}")
        return names

    def address(self, target: str, port: int | None = None) -> Address:
        """The way to a port of a node, or of a service's first node. It stays the same through restarts."""
        __tracebackhide__ = True
        if (target, port) not in self._addresses:
            answer = self._ask("port", "--", target, *([] if port is None else [str(port)]))
            self._addresses[target, port] = Address(answer["host"], answer["port"])
        return self._addresses[target, port]

    def url(self, target: str, port: int | None = None) -> str:
        """`address()` as `http://host:port`."""
        __tracebackhide__ = True
        return f"http://{self.address(target, port)}"

    def log(self, target: str) -> str:
        """Everything that a node has printed so far, or all nodes of a service."""
        __tracebackhide__ = True
        names = [target] if target in self._nodes else self.nodes(target)
        return "".join(Path(self._nodes[name]["log"]).read_text(errors="replace") for name in names)

    def crashes(self) -> list[str]:
        """Describes each node that has ended by itself and stays down, with the end of its log."""
        __tracebackhide__ = True
        return list(self._ask("fault")["crashes"])

    # Faults on links.

    def cut(self, caller: str, callee: str | None = None, *, optional: bool = False) -> Fault:
        """Lets nothing pass between two services or nodes. With one name, cuts your test off from it."""
        __tracebackhide__ = True
        has_services = any(node["service"] for node in self._nodes.values())
        kind = "client-cut" if has_services or callee is None else "partition"
        return self.fault(kind, caller, callee, optional=optional)

    def isolate(self, target: str, *, optional: bool = False) -> Fault:
        """Cuts nodes off from all other nodes. Your test still reaches them."""
        __tracebackhide__ = True
        return self.fault("partition", target, optional=optional)

    def delay_answers(
        self,
        caller: str,
        callee: str | None = None,
        *,
        seconds: float,
        to: bytes | str | None = None,
        times: int | None = None,
        optional: bool = False,
    ) -> Fault:
        """Delays the callee's packets by `seconds`, plus or minus half. With one name, those to your test.

        With `to` or `times`, as in `lose_answers()`, only those responses wait, and for exactly that time.
        """
        __tracebackhide__ = True
        delay = f"{round(seconds * 1000)}ms"
        return self.fault("late-answers", caller, callee, strength=delay, to=as_bytes(to), times=times, optional=optional)

    def lose_answers(
        self,
        caller: str,
        callee: str | None = None,
        *,
        percent: int = 100,
        to: bytes | str | None = None,
        times: int | None = None,
        optional: bool = False,
    ) -> Fault:
        """Requests take effect, but a reset replaces this share of the responses. With one name, to your test.

        `to` picks the requests that contain these bytes, and `times` ends the effect after so many responses.
        """
        __tracebackhide__ = True
        share = f"{percent}%"
        return self.fault("lost-answers", caller, callee, strength=share, to=as_bytes(to), times=times, optional=optional)

    # Faults on processes.

    def pause(self, target: str) -> Fault:
        """Stops all processes of the nodes."""
        __tracebackhide__ = True
        return self.fault("pause", target)

    def kill(self, target: str, *, restart: bool = True) -> Fault:
        """Sends SIGKILL, and returns when the nodes are ready again. Without `restart`, they stay down."""
        __tracebackhide__ = True
        return self._end("kill", target, restart)

    def terminate(self, target: str, *, restart: bool = True) -> Fault:
        """Like `kill()`, with the signal for an orderly shutdown."""
        __tracebackhide__ = True
        return self._end("terminate", target, restart)

    def power_loss(self, target: str, *, restart: bool = True, optional: bool = False) -> Fault:
        """Like `kill()`, and the nodes lose all data that they have not synced."""
        __tracebackhide__ = True
        return self._end("power-loss", target, restart, optional)

    def _end(self, kind: str, target: str, restart: bool, optional: bool = False) -> Fault:
        __tracebackhide__ = True
        fault = self.fault(kind, target, optional=optional)
        if restart:
            fault.heal()
        return fault

    # Any fault.

    def fault(self, kind: str, target: str, peer: str | None = None, **options: str | bytes | int | None) -> Fault:
        """Runs `tribunal fault`, whose flags are the options: `fault("clock", "db", clock="jump +90s")`."""
        __tracebackhide__ = True
        ends = [target] if peer is None else [target, peer]
        answer = self._ask("fault", *as_flags(options), "--", kind, *ends)

        fault = Fault(answer["faults"][0], self.heal_together)
        self.faults.append(fault)
        fault.check()
        return fault

    def heal(self) -> None:
        """Heals all faults that are in place. Raises `FaultError` if one had no effect."""
        __tracebackhide__ = True
        in_place = [fault for fault in self.faults if fault.is_in_place]
        self.heal_together(in_place)
        for fault in in_place:
            fault.check()

    def heal_together(self, faults: Sequence[Fault]) -> None:
        """Heals these faults at once, because a node may need the others to become ready. Checks none."""
        __tracebackhide__ = True
        in_place = {fault.id: fault for fault in faults if fault.is_in_place}
        if in_place:
            for report in self._ask("heal", *map(str, in_place))["faults"]:
                in_place[report["id"]].report = report

    # The end.

    def down(self, failures: Sequence[str] = ()) -> Json:
        """Stops the system, and returns the report of its run. `failures` make that invalid."""
        __tracebackhide__ = True
        try:
            self._ask("down", *(f"--failed={text}" for text in failures))
        except TribunalError:
            # It has ended by itself, and its own last line says why.
            pass
        finally:
            last_line, _ = self._process.communicate()
        return parse_answer(last_line, f"`tribunal up` has ended with {self._process.returncode}, and no verdict")

    def _ask(self, command: str, *arguments: str) -> Json:
        __tracebackhide__ = True
        return run_command(command, f"--run={self.run}", *arguments)


def as_bytes(text: bytes | str | None) -> bytes | None:
    return text.encode() if isinstance(text, str) else text


def as_flags(options: dict[str, str | bytes | int | None]) -> list[str]:
    flags = []
    for name, value in options.items():
        flag = "--" + name.replace("_", "-")
        if value is True:
            flags.append(flag)
        elif isinstance(value, bytes):
            flags.append(flag + "=" + "".join(f"\\x{byte:02x}" for byte in value))
        elif value is not False and value is not None:
            flags.append(f"{flag}={value}")
    return flags


def explain_verdict(report: Json) -> str:
    """The checks of a run that are not valid, and its page."""
    lines = [explain_check(check) for check in report["checks"] if check["verdict"] != "valid"]
    if page := report.get("page"):
        lines.append(f"report: {Path(page).resolve().as_uri()}")
    return "\n".join(lines)


def explain_check(check: Json) -> str:
    words = check.get("reason") or check.get("says") or check["about"]
    return f"{check['verdict']} ({check['checker']}): {words}"
