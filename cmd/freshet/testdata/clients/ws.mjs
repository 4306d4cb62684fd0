// npm ws, with the reconnect loop that an application has to bring.
import WebSocket from 'ws'

const url = new URL(process.argv[2] ?? '')

function connect() {
  const socket = new WebSocket(url)
  socket.on('message', (/** @type {Buffer} */ text) => {
    const event = JSON.parse(text.toString())
    url.searchParams.set('last_event_id', event.id)
    console.log(`${event.event ?? 'message'}\t${event.data}`)
  })
  socket.on('error', console.error)
  socket.on('close', () => setTimeout(connect, 50))
}
connect()
