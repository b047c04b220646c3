import socket

import tribunal_driver


def perform(address, f, key, job):
    with socket.create_connection((address, 7000), 5) as server:
        server.sendall(f"{f} {job}".encode())
        answer = server.recv(100)
    return ("ok", int(answer)) if answer else ("info", "closed")


tribunal_driver.serve(lambda address: address, perform, lambda address: None)
