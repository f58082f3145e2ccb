import { useContext, useLayoutEffect, useRef } from "preact/hooks";
import { ThemeContext } from "../../state/browser.ts";

interface CanvasProps {
  /** In CSS pixels. */
  readonly width: number;
  readonly height: number;
  /** The canvas is drawn again when this function changes. */
  readonly paint: (context: CanvasRenderingContext2D) => void;
}

export function Canvas({ width, height, paint }: CanvasProps) {
  const canvas = useRef<HTMLCanvasElement>(null);
  const theme = useContext(ThemeContext);
  useLayoutEffect(() => {
    const context = canvas.current?.getContext("2d");
    if (context == null) return;
    const scale = Math.ceil(devicePixelRatio);
    context.canvas.width = width * scale;
    context.canvas.height = height * scale;
    context.scale(scale, scale);
    paint(context);
  }, [width, height, paint, theme]);
  return <canvas ref={canvas} style={{ width: `${width}px`, height: `${height}px` }} />;
}
