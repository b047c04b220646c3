"""MariaDB through PyMySQL. One table has a row for each key.

A register's value is JSON. A list is its elements with a comma behind each, so that one statement
appends to it.
"""

import json
import threading
from typing import Any

import pymysql
import tribunal_driver

# Errors of a transaction that met another one: a changed record, a lock's timeout, a deadlock, and a
# table that was rebuilt.
CONFLICTS = {1020, 1205, 1213, 1412}

UPSERT = "INSERT INTO tribunal.kv VALUES (%s, %s) ON DUPLICATE KEY UPDATE v = "

# The table is created once, so that a node that loses it does not get a new one.
has_table = threading.Event()


def connect(address: str) -> Any:
    connection = pymysql.connect(host=address, user="root", connect_timeout=1, read_timeout=4)
    if not has_table.is_set():
        cursor = connection.cursor()
        cursor.execute("CREATE DATABASE IF NOT EXISTS tribunal")
        cursor.execute("CREATE TABLE IF NOT EXISTS tribunal.kv (k BIGINT PRIMARY KEY, v LONGTEXT)")
        has_table.set()
    return connection


def read(cursor: Any, key: int) -> Any:
    cursor.execute("SELECT v FROM tribunal.kv WHERE k = %s", [key])
    (text,) = cursor.fetchone() or ("null",)
    return tribunal_driver.parse_stored(f"[{text[:-1]}]" if text.endswith(",") else text)


def perform_step(cursor: Any, f: str, key: int, value: Any) -> list[Any]:
    if f == "r":
        return [f, key, read(cursor, key)]
    if f == "append":
        cursor.execute(UPSERT + "CONCAT(v, VALUES(v))", [key, json.dumps(value) + ","])
    else:
        cursor.execute(UPSERT + "VALUES(v)", [key, json.dumps(value)])
    return [f, key, value]


def perform(connection: Any, f: str, key: None, steps: list[Any]) -> tuple[str, Any]:
    # Nothing lasts without the commit, so any error before it is a failure.
    try:
        connection.begin()
        try:
            done = [perform_step(connection.cursor(), *step) for step in steps]
        except pymysql.MySQLError as error:
            if error.args[0] not in CONFLICTS:
                raise
            connection.rollback()
            return "fail", None
    except pymysql.MySQLError as error:
        raise tribunal_driver.Failed(str(error)) from None

    try:
        connection.commit()
    except pymysql.MySQLError as error:
        return ("fail", None) if error.args[0] in CONFLICTS else ("info", str(error))
    return "ok", done


def close(connection: Any) -> None:
    if connection.open:
        connection.close()


tribunal_driver.serve(connect, perform, close)
