"""Saves documents in LibreOffice.

writer.py DOCUMENT COPY...         keeps each DOCUMENT open, and waits for each version at COPY
writer.py --save DOCUMENT TEXT...  saves DOCUMENT with each TEXT in turn
"""
import fcntl
import os
import subprocess
import sys
import time
import zipfile

import uno
from com.sun.star.beans import PropertyValue
from com.sun.star.connection import NoConnectException


def wait(what, look, tolerated):
    end = time.monotonic() + 90
    while time.monotonic() < end:
        try:
            if found := look():
                return found
        except tolerated:
            pass
        time.sleep(0.1)
    sys.exit("timed out: " + what)


def has(path, word):
    with zipfile.ZipFile(path) as archive:
        return any(word.encode() in archive.read(name) for name in archive.namelist())


def has_writer(path):
    with open(path) as f:
        try:
            fcntl.fcntl(f, fcntl.F_SETLEASE, fcntl.F_RDLCK)
        except BlockingIOError:
            return True
    return False


def saves(desktop, path, words):
    """Yields each word when the open document has been saved with it."""
    document = desktop.loadComponentFromURL("private:factory/swriter", "_blank", 0, ())
    kind = PropertyValue(Name="FilterName", Value="MS Word 2007 XML" if path.endswith(".docx") else "writer8")
    for word in words:
        document.Text.String = word
        if document.hasLocation():
            document.store()
        else:
            document.storeAsURL(uno.systemPathToFileUrl(os.path.abspath(path)), (kind,))
        yield word
    document.close(True)


def edit(desktop, path, copy):
    for word in saves(desktop, path, ("aardvark", "bandicoot")):
        saved = time.monotonic()
        wait(f"{word} in {copy}", lambda: has(copy, word), FileNotFoundError)
        print(f"{copy} has {word} after {time.monotonic() - saved:.1f} s")
        assert has_writer(path), "LibreOffice has closed the document"


def main():
    line = f"pipe,name=dfs{os.getpid()};urp;"
    profile = "-env:UserInstallation=" + uno.systemPathToFileUrl(os.path.abspath("profile"))  # for a nameless user
    office = subprocess.Popen(["soffice", "--headless", "--norestore", profile, "--accept=" + line],
                              stdout=subprocess.DEVNULL, start_new_session=True)
    try:
        resolver = uno.getComponentContext().ServiceManager.createInstance("com.sun.star.bridge.UnoUrlResolver")
        services = wait("LibreOffice", lambda: resolver.resolve(f"uno:{line}StarOffice.ServiceManager"),
                        NoConnectException)
        desktop = services.createInstance("com.sun.star.frame.Desktop")
        if sys.argv[1] == "--save":
            for word in saves(desktop, sys.argv[2], sys.argv[3:]):
                assert has(sys.argv[2], word)
        else:
            for path, copy in zip(sys.argv[1::2], sys.argv[2::2]):
                edit(desktop, path, copy)
        desktop.terminate()
        office.wait(60)
    finally:
        if office.poll() is None:
            os.killpg(office.pid, 9)


main()
