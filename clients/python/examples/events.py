from shanraq import Client

with Client().events(cursor=None) as events:  # Pass a stored event.cursor to continue after that event.
    for event in events:
        print(event.type, event.cursor)
        if event.type == "hold.posted":
            break
